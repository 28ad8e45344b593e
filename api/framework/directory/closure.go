package directory

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Recipient returns the organisation that receives what is sent to code, in upper case: that organisation while it is
// open or not listed, and otherwise its only open successor. It returns "" if a closed one has none, or several.
func Recipient(ctx context.Context, view people.ViewFunc, code string, now time.Time) (recipient string, err error) {
	err = view(ctx, Subject, func(r record.Reader) (err error) {
		recipient, err = ReadRecipient(r, code, now)
		return err
	})
	return recipient, err
}

// Inherited returns the closed organisations whose [Recipient] is code, nearest first. Unlike [WithPredecessors], it
// omits those that are still open, or were divided among several successors.
func Inherited(r record.Reader, code string, now time.Time) (closed []string, err error) {
	code = strings.ToUpper(code)
	all, err := WithPredecessors(r, code, now)
	if err != nil {
		return nil, err
	}
	for _, predecessor := range all[1:] {
		recipient, err := ReadRecipient(r, predecessor, now)
		if err != nil {
			return nil, err
		}
		if recipient == code {
			closed = append(closed, predecessor)
		}
	}
	return closed, nil
}

// ReadRecipient is like [Recipient], for a view of the control group.
func ReadRecipient(r record.Reader, code string, now time.Time) (string, error) {
	return findRecipient(code, now, func(code string) (Organisation, error) { return ReadOrganisation(r, code) })
}

// findRecipient follows successions through closed organisations only, because an open one keeps its patients.
func findRecipient(code string, now time.Time, read func(string) (Organisation, error)) (recipient string, _ error) {
	codes, today := []string{strings.ToUpper(code)}, Day(now)
	for i := 0; i < len(codes); i++ {
		o, err := read(codes[i])
		switch {
		case err != nil || i == maxLineage:
			return "", err
		case o.Inactive(now):
			for _, s := range o.Successions {
				if s.Old == codes[i] && s.Date <= today && !slices.Contains(codes, s.New) {
					codes = append(codes, s.New)
				}
			}
		case recipient != "":
			return "", nil
		default:
			recipient = codes[i]
		}
	}
	return recipient, nil
}

// Closures mirrors the organisations that have closed or will close, for code that cannot wait for a view. It
// implements jobapi.TableCache, and is safe for concurrent use. In the zero value, all organisations are open.
type Closures struct {
	mu     sync.RWMutex
	byCode map[string]closure
}

// closure is the part of an Organisation that findRecipient needs.
type closure struct {
	Closed         string       `json:"closed"`
	MarkedInactive bool         `json:"markedInactive"`
	Successions    []Succession `json:"successions"`
}

// Reset forgets all organisations.
func (c *Closures) Reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byCode = nil
}

// Put applies a write to the table of organisations. With a nil or corrupt body, the organisation is open.
func (c *Closures) Put(key record.Key, body []byte) {
	var entry closure
	closes := bytes.Contains(body, []byte(`"closed"`)) || bytes.Contains(body, []byte(`"markedInactive"`))
	closes = closes && json.Unmarshal(body, &entry) == nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if !closes {
		delete(c.byCode, key.Rest)
		return
	}
	if c.byCode == nil {
		c.byCode = map[string]closure{}
	}
	c.byCode[strings.Clone(key.Rest)] = entry
}

// Closed reports whether an organisation, whose code is in upper case, is inactive on a [Day].
func (c *Closures) Closed(code, day string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	entry := c.byCode[code]
	return entry.MarkedInactive || Passed(entry.Closed, day)
}

// Recipient is like the function [Recipient]. If c is nil, all organisations are open.
func (c *Closures) Recipient(code string, now time.Time) string {
	if c == nil {
		return strings.ToUpper(code)
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	recipient, _ := findRecipient(code, now, func(code string) (Organisation, error) {
		entry := c.byCode[code]
		details := Details{Closed: entry.Closed, MarkedInactive: entry.MarkedInactive}
		return Organisation{Details: details, Successions: entry.Successions}, nil
	})
	return recipient
}
