package events_test

import (
	"errors"
	"fmt"
	"iter"
	"testing"

	"vertebra/api/services/events"
	"vertebra/storage/record"
)

var errNoHistory = errors.New("cannot read the history")

// failingHistory is a reader that can read only current versions.
type failingHistory struct{ record.Reader }

func (failingHistory) History(record.Key) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) { yield(record.Record{}, errNoHistory) }
}

// If the earlier version is needed and cannot be read, the match must fail, or the event would be dropped.
func TestHistoryIsReadOnlyWhenNeeded(t *testing.T) {
	const signal = "eventType=pds-record-change-2"
	for _, c := range []struct {
		criteria, security string
		want               error
	}{
		{signal, "U", nil},
		{signal + " AND gpcode=Y2", "U", nil},
		{signal + " AND changed_name=false", "U", errNoHistory},
		{signal, "R", errNoHistory},
		{explicit + "pds-record-change-1", "U", nil},
		{explicit + "pds-change-of-gp-1", "U", errNoHistory},
		{generic("COUNTRYCODE", "E92000001", "pds-record-change-1"), "U", nil},
		{generic("COUNTRYCODE", "W92000004", "pds-change-of-address-1"), "U", errNoHistory},
	} {
		s := newShelf()
		s.load(t, "", patient(number, "CF10 1AA", "Y1", "U"))
		if _, err := events.ParseFilter(c.criteria); err == nil {
			key := record.Key{Subject: events.RegistrySubject, Table: record.Subscriptions, Rest: "1"}
			s.book.Index.Put(key, fmt.Appendf(nil, `{"id":"1","service":"mns","criteria":%q}`, c.criteria))
		} else {
			s.subscribe(t, c.criteria, "A")
		}
		s.load(t, "", patient(number, "LS1 6AE", "Y2", c.security))
		var got error
		for _, e := range s.events {
			_, err := s.book.Match(failingHistory{s}, e)
			got = errors.Join(got, err)
		}
		if notices := s.told(t, len(s.events)); len(notices) != 1 || !errors.Is(got, c.want) {
			t.Errorf("%s, %s: %d notifications and %v, want 1 and %v", c.criteria, c.security, len(notices), got, c.want)
		}
	}
}
