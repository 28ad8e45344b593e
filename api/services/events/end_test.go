package events_test

import (
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
)

func TestEndSubscriptionsEndsOnlyExplicitOnes(t *testing.T) {
	s := newShelf()
	kept := s.subscribe(t, generic("GP_GP_GP", "A83008", "pds-death-notification-1"), "KEPT")
	var ended []string
	for range 101 {
		ended = append(ended, s.subscribe(t, explicit+"pds-death-notification-1", "ENDED"))
	}
	for _, want := range []bool{true, false} {
		tx := txn.Begin(s, number)
		more, err := events.EndSubscriptions(tx, s.time)
		m, err := tx.End(err)
		if err != nil || more != want {
			t.Fatalf("more is %t, want %t: %v", more, want, err)
		}
		s.apply(t, m)
	}
	for _, id := range append(ended, kept) {
		if _, err := events.ReadSubscription(s, id, caller, s.time, neverWithheld); (err == nil) != (id == kept) {
			t.Errorf("reading a subscription: %v", err)
		}
	}
}

func neverWithheld(events.Subscription) (bool, error) { return false, nil }
