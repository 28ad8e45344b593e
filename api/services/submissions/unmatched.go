package submissions

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/framework/access"
	"vertebra/api/framework/job"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	day      = 24 * time.Hour
	keepTime = 30 * day
	// The nightly retry window, in UTC. Lines are spread over it by key.
	nightBegins, nightLasts = time.Hour, 4 * time.Hour
)

// sender is a mailbox and the ODS code of its organisation.
type sender struct{ mailbox, organisation string }

func (s sender) caller() access.Caller {
	return access.Caller{Mode: "mailbox", Application: s.mailbox, Organisation: s.organisation}
}

// unmatchedLine is an unmatched line. It has the same subject as its owner, and is written with it.
type unmatchedLine struct {
	// stamp identifies the line's batch.
	stamp uint64
	until time.Time
	from  sender
	text  []byte
}

// unmatchedKey returns the key of an owner's unmatched line.
func unmatchedKey(of record.Key) record.Key {
	return record.Key{Subject: of.Subject, Table: record.Unmatched, Rest: of.Rest}
}

var unmatchedLines = txn.Table[unmatchedLine]{ID: record.Unmatched, Encode: encodeUnmatched, Decode: decodeUnmatched}

func encodeUnmatched(k unmatchedLine, w *record.Write) error {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, k.stamp), uint64(k.until.UnixMicro()))
	b = record.AppendBytes(record.AppendBytes(b, []byte(k.from.mailbox)), []byte(k.from.organisation))
	w.Body = record.AppendBytes(b, k.text)
	return nil
}

func decodeUnmatched(rec record.Record) (k unmatchedLine, err error) {
	c := record.Decoder{Rest: rec.Body}
	k = unmatchedLine{stamp: c.Uvarint(), until: time.UnixMicro(int64(c.Uvarint())), from: sender{string(c.Bytes()), string(c.Bytes())}, text: bytes.Clone(c.Bytes())}
	if c.Bad {
		err = txn.ErrCorrupt
	}
	return k, err
}

// put stores the line, with a timer for the next retry or its expiry.
func (k unmatchedLine) put(tx *txn.Tx, of record.Key, now time.Time) {
	due := now.Truncate(day).Add(nightBegins + time.Duration(xxhash.Sum64String(of.Rest)%uint64(nightLasts)).Truncate(time.Second))
	if !due.After(now) {
		due = due.Add(day)
	}
	if due.After(k.until) {
		due = k.until
	}
	unmatchedLines.Put(tx, unmatchedKey(of), k, record.Due(due))
}

// retryUnmatched is the task that retries an unmatched line.
func (s *server) retryUnmatched(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	tried, _, err := unmatchedLines.Get(r, key)
	return func(ctx context.Context) service.Timer {
		matched, failed := s.retry(ctx, tried)
		switch {
		case failed != nil:
		case matched:
			s.retries.WithLabelValues("matched").Inc()
		case s.env.Now().Before(tried.until):
			s.retries.WithLabelValues("unmatched").Inc()
		default:
			s.retries.WithLabelValues("expired").Inc()
		}
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			k, _, err := unmatchedLines.Get(tx, key)
			switch {
			case failed != nil || err != nil:
				return cmp.Or(failed, err)
			case k.stamp != tried.stamp:
				return job.ErrSuperseded
			case matched || !now.Before(k.until):
				tx.Delete(key)
			default:
				k.put(tx, key, now)
			}
			return nil
		}
	}, err
}

// retry matches a line again, stores it on success, and reports whether it can be deleted. If the owner is no longer
// waiting, an earlier attempt matched the line but may not have stored it, so that step is repeated.
func (s *server) retry(ctx context.Context, k unmatchedLine) (matched bool, err error) {
	l := &line{text: k.text, retried: true}
	if l.parse(k.from.organisation) != 0 {
		return false, nil // this release may reject what an earlier one accepted
	}
	if err := s.match(ctx, l, time.Second); err != nil {
		return false, err
	}
	if l.verdict.outcome == rejected {
		return true, nil
	}
	c, key := &claim{lines: []*line{l}}, l.owner
	predecessors, err := s.predecessors(ctx, k.from.organisation)
	if err != nil {
		return false, err
	}
	if err := s.inherit(ctx, l, predecessors, time.Second); err != nil {
		return false, err
	}
	if l.predecessor != "" {
		return true, s.retryInherited(ctx, l, key, k)
	}
	err = s.env.Store.Update(ctx, key.Subject, func(tx *txn.Tx) (err error) {
		if c.owner, _, err = owners.Get(tx, key); err != nil || !c.owner.waits || l.person == "" {
			return err
		}
		if c.owner.stamp != k.stamp {
			return job.ErrSuperseded
		}
		c.owner.setState(l.person, l.content)
		c.owner.waits = false
		owners.Put(tx, key, c.owner)
		return nil
	})
	if err != nil || c.owner.waits {
		return false, err
	}
	return true, s.settle(ctx, []*claim{c}, k.from)
}
