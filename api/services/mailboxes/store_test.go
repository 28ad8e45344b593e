package mailboxes

import (
	"slices"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// store is a fake shard.
type store struct {
	*recordtest.FakeShard
	t *testing.T
}

func newStore(t *testing.T) *store { return &store{recordtest.New(), t} }

// apply applies a mutation, whose preconditions must hold.
func (s *store) apply(m record.Mutation, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	s.MustApply(s.t, m)
}

// run runs the timers that are due, in order.
func (s *store) run(now time.Time) {
	s.t.Helper()
	for range 1000 {
		var first record.Key
		for key, at := range s.Due {
			if !at.After(now) && (first == record.Key{} || at.Before(s.Due[first])) && key.Table != record.MailboxTasks {
				first = key
			}
		}
		if (first == record.Key{}) {
			return
		}
		fired := s.Due[first]
		switch first.Table {
		case record.Messages:
			s.update(func(tx *txn.Tx) error { return MessageDue(tx, first, now) })
		case record.SentMessages:
			s.update(func(tx *txn.Tx) error { return SentDue(tx, first, now) })
		case record.MailboxNonces:
			s.update(func(tx *txn.Tx) error { return NonceDue(tx, first, now) })
		}
		if at, still := s.Due[first]; still && !at.After(fired) {
			s.t.Fatalf("a timer of table %d is left as it was", first.Table)
		}
	}
	s.t.Fatal("timers without an end")
}

func (s *store) count(tables ...record.Table) (n int) {
	for key := range s.Records {
		if slices.Contains(tables, key.Table) {
			n++
		}
	}
	return n
}

// refused checks the status and code of a client error.
func refused(t *testing.T, err error, status int, code string) {
	t.Helper()
	issue, ok := err.(*Issue)
	if !ok || issue.Status != status || issue.Code != code {
		t.Fatalf("%v, want %d %q", err, status, code)
	}
}

var start = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// update runs a transaction that must succeed, and applies it.
func (s *store) update(fn txn.Func) {
	s.t.Helper()
	s.apply(txn.Run(s, "", fn))
}

// try runs a transaction that has a result, without applying it.
func try[T any](s *store, fn func(*txn.Tx) (T, error)) (record.Mutation, T, error) {
	tx := txn.Begin(s, "")
	result, err := fn(tx)
	m, err := tx.End(err)
	return m, result, err
}

func (s *store) piece(u Upload, n int, body []byte) (record.Mutation, bool, error) {
	return try(s, func(tx *txn.Tx) (bool, error) { return u.Piece(tx, n, body) })
}
