package mailboxes

import (
	"encoding/hex"
	"strings"
	"time"

	"vertebra/api/fhir/params"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Limits of an inbox listing.
const (
	minPageSize     = 10
	maxPageSize     = 5000
	defaultPageSize = 500
	// maxScanned limits the messages that a filter examines for one page.
	maxScanned = 100_000
)

// InboxQuery is a request for a page of an inbox.
type InboxQuery struct {
	// Limit is the page size.
	Limit  int
	filter filter
	// The page starts at the inbox position from or, if behind is set, after the message with that ID.
	from, afterID string
}

// ParseListing parses the parameters of a listing, all of which are optional.
func ParseListing(maxResults, continueFrom, workflowFilter string) (InboxQuery, error) {
	f := filter{all: workflowFilter == ""}
	f.text, f.not = strings.CutPrefix(workflowFilter, "!")
	f.text, f.ahead = strings.CutPrefix(f.text, "*")
	f.text, f.behind = strings.CutSuffix(f.text, "*")
	limit, ok := params.Limit(maxResults, defaultPageSize, maxPageSize)
	if !ok || limit < minPageSize {
		return InboxQuery{}, BadParameter("max_results")
	}
	l := InboxQuery{Limit: limit, filter: f}
	if _, isID := recipientOf(continueFrom); isID {
		l.afterID = continueFrom
		return l, nil
	}
	from, err := hex.DecodeString(continueFrom)
	if err != nil || len(from) > record.MaxRestBytes {
		return InboxQuery{}, BadParameter("continue_from")
	}
	l.from = string(from)
	return l, nil
}

// Page is a page of an inbox.
type Page struct {
	// IDs lists the messages in order of arrival.
	IDs []string
	// Next is the token of the next page, or "" on the last page.
	Next string
	// Whole reports that the page contains the entire inbox.
	Whole bool
}

// List returns a page of an inbox. v must be a view of the mailbox.
func List(v record.Reader, mailbox string, l InboxQuery) (Page, error) {
	page, looked := Page{IDs: []string{}}, 0
	from, err := l.begin(v, mailbox)
	if err != nil {
		return Page{}, err
	}
	for place, err := range v.ScanFrom(Subject(mailbox), record.Inboxes, from) {
		if err != nil {
			return Page{}, err
		}
		if len(page.IDs) == l.Limit || looked == maxScanned {
			page.Next = token(place.Key.Rest)
			break
		}
		looked++
		id, workflow, _ := strings.Cut(string(place.Body), "\n")
		if l.filter.matches(workflow) {
			page.IDs = append(page.IDs, id)
		}
	}
	page.Whole = from == "" && page.Next == "" && looked == len(page.IDs)
	return page, nil
}

// begin returns the position at which the page starts. A message's position is unknown if it is no longer tracked, or
// left under an older release. The page then starts at the oldest message, so that none is skipped.
func (l InboxQuery) begin(v record.Reader, mailbox string) (string, error) {
	if l.afterID == "" {
		return l.from, nil
	}
	if of, _ := recipientOf(l.afterID); of != mailbox {
		return "", nil // the view may not cover that mailbox
	}
	h, found, err := find(v, l.afterID)
	if err != nil || !found {
		return "", err
	}
	at := ""
	if h.State == Accepted {
		place, waits, err := h.inboxEntry(v)
		if err != nil || !waits {
			return "", err
		}
		at = place.Key.Rest
	} else if left, err := hex.DecodeString(h.InboxPlace); err == nil {
		at = string(left)
	}
	if at == "" {
		return "", nil
	}
	return at + "\x00", nil
}

// The limits of an explicit count, and of the estimate that accompanies a page.
const (
	MaxCount    = maxScanned
	MaxEstimate = maxPageSize
)

// Count returns the number of messages in an inbox, up to most, and whether that is all of them.
func Count(v record.Reader, mailbox string, most int) (n int, all bool, err error) {
	for _, err := range v.Scan(Subject(mailbox), record.Inboxes) {
		if err != nil || n == most {
			return n, false, err
		}
		n++
	}
	return n, true, nil
}

// CountAhead counts the messages that m must wait for: its sender's earlier messages, and the one with the ID running. If m
// is not among the first mostAhead of the inbox, it returns mostAhead.
func CountAhead(v record.Reader, m Message, running string) (n int, err error) {
	const mostAhead = 512
	if h, found, err := find(v, m.ID); err != nil {
		return 0, err
	} else if !found || h.State != Accepted {
		return 0, Gone(m.ID)
	}
	if h, found, err := find(v, running); err != nil {
		return 0, err
	} else if found && h.State == Accepted {
		n++
	}
	looked := 0
	for place, err := range v.Scan(Subject(m.To), record.Inboxes) {
		id, _, _ := strings.Cut(string(place.Body), "\n")
		if err != nil || id == m.ID {
			return n, err
		}
		if looked++; looked > mostAhead {
			return mostAhead, nil
		}
		h, _, err := find(v, id)
		if err != nil {
			return 0, err
		}
		if h.From == m.From && id != running {
			n++
		}
	}
	return n, nil
}

// filter matches a workflow against X, X*, *X or *X*. A leading "!" negates it.
type filter struct {
	all, not      bool
	ahead, behind bool // leading and trailing wildcards
	text          string
}

func (f filter) matches(workflow string) bool {
	if f.all {
		return true
	}
	var is bool
	switch {
	case f.ahead && f.behind:
		is = strings.Contains(workflow, f.text)
	case f.ahead:
		is = strings.HasSuffix(workflow, f.text)
	case f.behind:
		is = strings.HasPrefix(workflow, f.text)
	default:
		is = workflow == f.text
	}
	return is != f.not
}

// Acknowledge removes a message from its inbox. It is idempotent. The transaction must be on the mailbox's subject.
func Acknowledge(tx *txn.Tx, mailbox, id string, now time.Time) error {
	h, found, err := find(tx, id)
	switch {
	case err != nil:
		return err
	case !found:
		return NoSuchMessage(id)
	case h.mailbox() != mailbox:
		return notYours(id)
	case h.State == Acknowledged:
		return nil
	case h.State != Accepted:
		return Gone(id)
	}
	return h.leaveInbox(tx, Acknowledged, now)
}
