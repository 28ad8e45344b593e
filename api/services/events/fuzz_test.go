package events_test

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// known fails the test unless err is nil or a client error.
func known(t *testing.T, err error) {
	t.Helper()
	var issue *fhir.Issue
	var refusal *events.SignalError
	if err != nil && !errors.As(err, &issue) && !errors.As(err, &refusal) {
		t.Fatalf("%T: %v", err, err)
	}
}

// Criteria are either rejected with an issue, or within their limits.
func FuzzCriteria(f *testing.F) {
	f.Add(explicit + "pds-change-of-gp-1&Patient.age=lt5&tag=a")
	f.Add(generic("COUNTRYCODE", "E92000001", "pds-death-notification-1"))
	f.Add("/Bundle?type=message&&=")
	f.Fuzz(func(t *testing.T, s string) {
		c, err := events.ParseCriteria(s)
		known(t, err)
		if err == nil && (len(c.Events) == 0 || len(c.Ages) > 2 || len(c.Tag) > 100 || c.Explicit() == (c.Rule != "")) {
			t.Fatalf("%+v", c)
		}
	})
}

func FuzzFilter(f *testing.F) {
	f.Add("eventType='pds-change-of-gp-2' AND gpcode='A'")
	f.Fuzz(func(t *testing.T, s string) {
		if filter, err := events.ParseFilter(s); err == nil && filter.Type == "" {
			t.Fatalf("%+v", filter)
		}
	})
}

// No body causes a panic or an internal error.
func FuzzBodies(f *testing.F) {
	f.Add(subscription(explicit+"pds-change-of-gp-1", "A"))
	f.Add([]byte(`{"specversion":"1.0","id":"1","source":"a","type":"b","time":"2020-06-01T13:00:00Z","filtering":{"a":"b"}}`))
	f.Add([]byte(`{"resourceType":"Bundle","type":"message","entry":[{"resource":{"resourceType":"MessageHeader","event":{"code":"vaccinations-1"}}}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		_, err := events.ParseRequest(body, access.Caller{Organisation: "A"})
		known(t, err)
		_, err = events.ParseSignalRequest(body, true)
		known(t, err)
		_, err = events.ParseMessage(body, access.Caller{Organisation: "A"})
		known(t, err)
		_, err = events.ParseV1Signal(body)
		known(t, err)
		e, err := events.ParseCloudEvent(body)
		known(t, err)
		if err == nil {
			if _, err := fhir.ParseJSON(e.Bundle("https://a", "s")); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A fact is either rejected or survives a round trip.
func FuzzFact(f *testing.F) {
	f.Add([]byte{1, 2, 0})
	f.Fuzz(func(t *testing.T, body []byte) {
		e, err := fact.Parse(record.Event{Type: fact.Message, Subject: "9995000008", Body: body})
		if err != nil {
			return
		}
		if again, err := fact.Parse(e.Event()); err != nil || again.Version != e.Version || string(again.Detail) != string(e.Detail) {
			t.Fatal(again, err)
		}
		if m, err := events.DecodeMessage(e.Detail); err == nil {
			_, _ = events.Unpack(m.Packed) // must not panic
		}
	})
}

// A postcode's area does not depend on its case or spacing.
func FuzzPlace(f *testing.F) {
	areas := events.NewAreas()
	for _, postcode := range []string{"E1", "E17", "E1 7", "EC1A 1BB", "LS"} {
		m, err := txn.Run(newShelf(), "", func(tx *txn.Tx) error { return events.SetArea(tx, postcode, "", events.Area{Authority: postcode}) })
		if err != nil {
			f.Fatal(err)
		}
		areas.Put(m.Writes[0].Key, m.Writes[0].Body)
	}
	for _, postcode := range []string{"E1 7AA", "e17aa", "EC1A1BB", "ZZ99 1WZ", "LS\u00a01", "7AA"} {
		f.Add(postcode)
	}
	f.Fuzz(func(t *testing.T, postcode string) {
		area := areas.OfPostcode(postcode)
		small, large := strings.ToLower(postcode), strings.ToUpper(postcode)
		if typed := areas.OfPostcode("  " + small + "\t"); area != typed && strings.ToUpper(small) == large {
			t.Fatalf("%q lies in %v, and typed otherwise in %v", postcode, area, typed)
		}
	})
}
