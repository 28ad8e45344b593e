package events_test

import (
	"encoding/binary"
	"strings"
	"testing"

	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// merge merges one patient into another, or undoes the merge if into is empty.
func (s *shelf) merge(t *testing.T, number, into string) {
	t.Helper()
	pds := ""
	if into != "" {
		pds = `,"pds":{"supersededBy":"` + into + `"}`
	}
	seed, err := demographics.ParseSeed([]byte(`{"resource":` + patient(number, "LS1 6AE", "Y1", "U") + pds + `}`))
	if err != nil {
		t.Fatal(err)
	}
	if into != "" {
		tx := txn.Begin(s, record.Subject(into))
		_, err := seed.RecordMerge(tx, tx.Subject())
		note, err := tx.End(err)
		if err != nil {
			t.Fatal(err)
		}
		if !note.IsZero() {
			s.apply(t, note)
		}
	}
	loaded, err := txn.Run(s, seed.Subject(), seed.Put)
	if err != nil {
		t.Fatal(err)
	}
	s.apply(t, loaded)
}

// publish publishes a vaccination message.
func (s *shelf) publish(t *testing.T, number string) {
	const head = `{"event":"vaccinations-1","id":"d1"}`
	about := record.Subject(number)
	s.apply(t, record.Mutation{Subject: about, Events: []record.Event{fact.Fact{Kind: fact.Message, Subject: about,
		Detail: append(binary.AppendUvarint(nil, uint64(len(head))), head...)}.Event()}})
}

// birth records a birth to a mother.
func (s *shelf) birth(t *testing.T, mother string) {
	t.Helper()
	const child = "9990000042"
	s.load(t, "", strings.Replace(patient(child, "LS1 6AE", "", "U"), "1980-06-02", "2025-06-01", 1))
	s.apply(t, record.Mutation{Subject: child, Events: []record.Event{fact.Fact{Kind: fact.Birth, Subject: child, Version: 1, Related: mother, Detail: []byte("{}")}.Event()}})
}

// arrivals returns the mailboxes of the result of notices.
func (s *shelf) arrivals(t *testing.T, n int) string {
	t.Helper()
	return mailboxes(s.notices(t, n))
}

// notices returns the notifications of all events after the first n, following relays.
func (s *shelf) notices(t *testing.T, n int) (arrived []events.Notice) {
	t.Helper()
	for ; n < len(s.events); n++ {
		if n > 100 {
			t.Fatal("it is passed on for ever")
		}
		notices, err := s.book.Match(s, s.events[n])
		if err != nil {
			t.Fatal(err)
		}
		for _, notice := range notices {
			if notice.Relay == nil {
				arrived = append(arrived, notice)
				continue
			}
			body, err := notice.Encode() // as the outbox does
			if err == nil {
				notice, err = events.DecodeNotice(body)
			}
			if err != nil {
				t.Fatal(err)
			}
			s.apply(t, record.Mutation{Subject: notice.Relay.Subject, Events: []record.Event{notice.Relay.Event()}})
		}
	}
	return arrived
}

// Subscribers under any of a patient's numbers get one copy. In the cases, a>b merges a into b, a-b does so without
// listing a as merged, a> undoes the merge, and bR restricts b.
func TestMergedNumbersAreNotified(t *testing.T) {
	numbers := map[string]string{"a": number, "b": otherNumber, "c": "9000000009"}
	for _, c := range []struct{ what, merges, moves, published string }{
		{"three people", "", "B G", "A G"},
		{"merged", "a>b", "A B G", "A B G"},
		{"merged before merges were noted", "a-b", "B G", "A B G"},
		{"a chain", "b>c a>b", "", "A B C G"},
		{"two into one", "a>b c>b", "A B C G", "A B C G"},
		{"taken back", "a>b a>", "B G", "A G"},
		{"merged into somebody sensitive", "a>b bR", "", ""},
		{"a circle", "a>b b>a", "", "A B G"},
	} {
		s := newShelf()
		for name, n := range numbers {
			s.load(t, "", patient(n, "LS1 6AE", "Y1", "U"))
			about := strings.Replace(explicit, number, n, 1)
			s.subscribe(t, about+"pds-change-of-gp-1&MessageHeader.event=vaccinations-1&MessageHeader.event=pds-birth-notification-1", strings.ToUpper(name))
		}
		s.subscribe(t, generic("GP_GP_GP", "Y1", "vaccinations-1"), "G")
		s.subscribe(t, generic("GP_GP_GP", "Y1", "pds-birth-notification-1"), "G")
		s.subscribe(t, generic("GP_GP_GP", "Y2", "pds-change-of-gp-1"), "G")
		for step := range strings.FieldsSeq(c.merges) {
			if step[1] == 'R' {
				s.load(t, "", patient(numbers[step[:1]], "LS1 6AE", "Y1", "R"))
				continue
			}
			s.merge(t, numbers[step[:1]], numbers[step[2:]])
			if step[1] == '-' {
				into := record.Subject(numbers[step[2:]])
				s.apply(t, record.Mutation{Subject: into, Writes: []record.Write{{Key: record.Key{Subject: into, Table: record.MergedNumbers}}}})
			}
		}
		for what, notify := range map[string]func(*testing.T, string){"a publication about a": s.publish, "that a has a child": s.birth} {
			before := len(s.events)
			notify(t, numbers["a"])
			if got := s.arrivals(t, before); got != c.published {
				t.Errorf("%s: %s is told to %q, want %q", c.what, what, got, c.published)
			}
		}
		if c.moves == "" {
			continue
		}
		before := len(s.events)
		s.load(t, "", patient(numbers["b"], "LS1 6AE", "Y2", "U"))
		if got := s.arrivals(t, before); got != c.moves {
			t.Errorf("%s: that b has another practice is told to %q, want %q", c.what, got, c.moves)
		}
	}
}
