package prescriptions

import (
	"slices"
	"testing"

	"vertebra/storage/record"
)

func TestMessagesAreKept(t *testing.T) {
	s := newFakeShards(t)
	rules, accept := s.service(), must2(t)
	o := acute(1, s.now)
	o.Body = []byte("order")
	n := s.notice(o, s.give(o), Dispensed, ItemDispensed, ItemDispensed)
	n.Body = []byte("notification")
	accept(rules.Notify(background, n, none))
	withdrawal := &Withdraw{Message: testID(2), ID: o.ID, Person: patient, Notification: n.Message, Body: []byte("withdrawal")}
	accept(rules.Withdraw(background, withdrawal, none))
	accept(rules.Return(background, &Return{Message: testID(3), ID: o.ID, Person: patient, Body: []byte("return")}, none))
	c := s.cancels(o, 0, doctor)
	c.Body = []byte("cancellation")
	accept(rules.Cancel(background, c, none))
	accept(rules.Notify(background, s.notice(o, s.release(o.ID, pharmacy), Dispensed, ItemCancelled, ItemDispensed), none))
	accept(rules.Claim(background, &Claim{Message: testID(4), ID: o.ID, Person: patient, Body: []byte("claim")}, none))

	var kept []string
	for rec, err := range s.Scan(patient, record.PrescriptionDocuments) {
		kept = append(kept, string(must(t, rec, err).Body))
	}
	for _, body := range []string{"order", "notification", "withdrawal", "return", "cancellation", "claim"} {
		if !slices.Contains(kept, body) {
			t.Errorf("the %s is not stored", body)
		}
	}
}
