package prescriptions

import (
	"testing"
	"time"

	"vertebra/api/framework/txn"
)

// progressRig has a prescription that is released to pharmacy.
type progressRig struct {
	*fakeShards
	t     *testing.T
	order *Order
	sent  int
}

func newProgressRig(t *testing.T) *progressRig {
	r := &progressRig{fakeShards: newFakeShards(t), t: t}
	r.order = acute(1, r.now)
	r.give(r.order)
	return r
}

func (r *progressRig) send(by Actor, status string, after time.Duration) {
	r.t.Helper()
	r.sent++
	must2(r.t)(r.service().Update(background, &Update{Task: string(testID(r.sent)), ID: r.order.ID, Person: patient,
		Item: itemID(1), Status: status, Terminal: status == "Collected", At: r.now.Add(after), By: by}, none))
}

// change calls fn with the prescription, in a transaction.
func (r *progressRig) change(fn func(*txn.Tx, *Prescription) error) {
	r.t.Helper()
	must2(r.t)(r.service().updatePrescription(background, r.order.ID, patient, none,
		func(tx *txn.Tx, p *Prescription) (Result, error) { return Result{Prescription: p}, fn(tx, p) }))
}

func (r *progressRig) shows(want string) {
	r.t.Helper()
	var got ItemUpdate
	r.change(func(tx *txn.Tx, p *Prescription) (err error) {
		got, err = UpdateInEffect(tx, p, 0, r.now)
		return err
	})
	if got.Status != want {
		r.t.Errorf("the update in effect is %q, want %q", got.Status, want)
	}
}

var secondPharmacy = Actor{Organisation: "FA565"}

func TestOnlyTheHoldersUpdatesTakeEffect(t *testing.T) {
	r := newProgressRig(t)
	r.send(secondPharmacy, "Dispatched", -time.Hour)
	r.shows("")
	r.send(pharmacy, "Ready to Collect", -time.Minute)
	r.send(pharmacy, "With Pharmacy", -2*time.Minute)
	for i := range 2 * maxProgress {
		r.send(secondPharmacy, "Ready to Dispatch", time.Duration(i)*time.Hour)
	}
	r.shows("Ready to Collect")
	must2(t)(r.service().Return(background, &Return{Message: testID(0x70), ID: r.order.ID, Person: patient}, none))
	r.shows("")
	r.release(r.order.ID, Actor{Organisation: "FX748"})
	r.shows("")
}

func TestUpdatesWaitForTheirTime(t *testing.T) {
	r := newProgressRig(t)
	r.send(pharmacy, "With Pharmacy - Preparing Remainder", 0)
	r.send(pharmacy, "Ready to Collect", day)
	for i := range 2 * maxProgress {
		r.send(pharmacy, "Ready to Dispatch", time.Duration(2+i)*day)
	}
	r.shows("With Pharmacy - Preparing Remainder")
	r.pass(day)
	r.shows("Ready to Collect")
	r.send(pharmacy, "Collected", 0)
	r.pass(3 * day)
	r.shows("Collected")
}

func TestUpdateOfAnEarlierReleaseTakesEffect(t *testing.T) {
	r := newProgressRig(t)
	r.send(pharmacy, "With Pharmacy", -time.Hour)
	r.change(func(tx *txn.Tx, p *Prescription) error {
		p.Issues[0].Items[0].Update = ItemUpdate{Status: "Ready to Collect", At: r.now}
		p.save(tx)
		return nil
	})
	r.shows("Ready to Collect")
	r.send(secondPharmacy, "Collected", 0)
	r.shows("Ready to Collect")
}
