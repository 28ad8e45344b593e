package events_test

import (
	"errors"
	"fmt"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

func TestIdenticalSubscriptionsAreLimited(t *testing.T) {
	const criteria, endpoint = "eventType=pds-record-change-2 AND gpcode=Y1 AND changed_gp=true", "mesh://A?workflow_id=W"
	s, last := newShelf(), ""
	for range events.MaxIdentical {
		last = s.subscribeSignals(t, criteria, endpoint)
	}
	other := s.subscribeSignals(t, criteria, "mesh://B?workflow_id=W")
	same := signalRequest(t, "eventType='pds-record-change-2' AND changed_gp=True AND filtering.gpcode='Y1'", endpoint)
	_, created := s.try(func(tx *txn.Tx) (fhir.Response, error) {
		return events.SubscribeSignals(tx, same, "new", caller, record.RequestID{}, s.time)
	})
	_, replaced := s.try(func(tx *txn.Tx) (fhir.Response, error) {
		return events.ReplaceSignals(tx, same, other, caller, record.RequestID{}, s.time)
	})
	for _, err := range []error{created, replaced} {
		if refusal, ok := errors.AsType[*events.SignalError](err); !ok || refusal.Status != 409 {
			t.Errorf("got %v, want 409", err)
		}
	}
	s.update(t, func(tx *txn.Tx) { _, _ = events.EndSubscription(tx, last) })
	s.subscribeSignals(t, criteria, endpoint)
}

// BenchmarkSignalsByPatient matches a change of address against 10,000 subscriptions to other patients.
func BenchmarkSignalsByPatient(b *testing.B) {
	for name, terms := range map[string]string{
		"number first": "nhsnumber=%d AND changed_address=True", "number last": "changed_address=True AND nhsnumber=%d",
	} {
		b.Run(name, func(b *testing.B) {
			s := newShelf()
			for i := range 10_000 {
				key := record.Key{Subject: events.RegistrySubject, Table: record.Subscriptions, Rest: fmt.Sprint(i)}
				s.book.Index.Put(key, fmt.Appendf(nil,
					`{"id":"%d","service":"mns","criteria":"eventType=pds-record-change-2 AND `+terms+`"}`, i, i))
			}
			s.load(b, "", patient(number, "LS9 9AA", "Y1", "U"))
			s.events = nil
			s.load(b, "", patient(number, "LS9 9AB", "Y1", "U"))
			for b.Loop() {
				s.told(b, len(s.events))
			}
		})
	}
}
