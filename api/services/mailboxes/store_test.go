package mailboxes

import (
	"slices"
	"testing"
	"time"

	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// store is a shard that mailboxes are in.
type store struct {
	*recordtest.Shelf
	t *testing.T
}

func newStore(t *testing.T) *store { return &store{recordtest.New(), t} }

// apply makes a mutation, whose conditions have to hold.
func (s *store) apply(m record.Mutation, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	s.Put(s.t, m)
}

// run runs the timers that are due by a time, in their order, as the cluster does.
func (s *store) run(now time.Time) {
	s.t.Helper()
	for range 1000 {
		var first record.Key
		for key, at := range s.Due {
			if !at.After(now) && (first == record.Key{} || at.Before(s.Due[first])) && key.Table != record.MailboxErrands {
				first = key
			}
		}
		if (first == record.Key{}) {
			return
		}
		fired := s.Due[first]
		switch first.Table {
		case record.Messages:
			s.apply(MessageDue(s, first, now))
		case record.SentMessages:
			s.apply(SentDue(s, first, now))
		case record.MailboxNonces:
			s.apply(NonceDue(s, first, now))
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

// refused asserts a refusal.
func refused(t *testing.T, err error, status int, code string) {
	t.Helper()
	issue, ok := err.(*Issue)
	if !ok || issue.Status != status || issue.Code != code {
		t.Fatalf("%v, want %d %q", err, status, code)
	}
}

var start = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
