package prescriptions

import (
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// CatchUp brings a prescription up to date in memory, and reports whether that changed it. Every message and every view
// starts with it, so that no result depends on whether a timer has fired yet, or on which release scheduled the timer.
// It leaves the deletion to the timer.
func (p *Prescription) CatchUp(now time.Time) (changed bool) {
	if !p.Deleted.IsZero() {
		return false
	}
	changed = p.completeCancellations()
	for {
		at, due := p.nextDue()
		if at.IsZero() || at.After(now) || due[0].event == EventDelete {
			return changed
		}
		d := p.applyDue(at, due)
		if !d.touched() || d.log() != nil {
			return changed
		}
		changed = true
	}
}

// saveCaughtUp stores the effects of CatchUp, if it has any.
func saveCaughtUp(tx *txn.Tx, key record.Key, now time.Time) error {
	p, found, err := load(tx, key)
	if found && p.CatchUp(now) {
		p.save(tx)
	}
	return err
}

// completeCancellations extends each item's cancellation to the issues that lack it, and reports whether there were
// any. Releases before 0.5 left it out of completed issues, which may since have been reopened, returned or released.
func (p *Prescription) completeCancellations() (changed bool) {
	if len(p.Issues) == 1 || len(p.Changes) == 0 {
		return false
	}
	for place := range p.Items {
		asked, found := p.cancellationOf(place)
		if !found {
			continue
		}
		changed = p.markReturnable(place, asked) || changed
		d := p.begin(EventCancel, "", asked.By, p.Current, p.Changes[len(p.Changes)-1].At)
		d.change.Item, d.change.CancelCode, d.change.Reason = place, CodeCancelled, asked.Reason
		for i := range p.Issues {
			if p.Issues[i].Items[place].Status == ItemToBeDispensed {
				d.cancelIn(i, place, asked)
			}
		}
		if d.touched() {
			d.advance()
			changed = d.log() == nil || changed
		}
	}
	return changed
}

// cancellationOf returns the cancellation of an item in the last issue that has one.
func (p *Prescription) cancellationOf(place int) (Cancellation, bool) {
	for i := len(p.Issues) - 1; i >= 0; i-- {
		if asked := &p.Issues[i].Items[place].Cancellation; asked.IsRequested() {
			return *asked, true
		}
	}
	return Cancellation{}, false
}

// BackfillTimers returns a transaction function that stores what CatchUp derives for a prescription of a release before
// 0.5, because exports and the pharmacies' lists do not call it: complete cancellations, and a timer for the end of the
// validity period. It returns nil if the prescription needs neither. readEnd returns Order.End for a stored order.
func BackfillTimers(rec record.Record, readEnd func(order []byte) time.Time) txn.Func {
	p, err := parse(rec)
	if err != nil || !p.Deleted.IsZero() {
		return nil
	}
	releasable := func(i Issue) bool { return !i.Status.Completed() || i.canBeReturned() }
	if !p.completeCancellations() && (p.End.IsZero() || !slices.ContainsFunc(p.Issues, releasable)) {
		return nil
	}
	key := rec.Key
	return func(tx *txn.Tx) error {
		p, found, err := load(tx, key)
		if !found || !p.Deleted.IsZero() {
			return err
		}
		order, err := p.OrderBody(tx.Untracked())
		if err != nil {
			return err
		}
		estimate := p.validUntil()
		if end := readEnd(order); !end.IsZero() {
			p.End = end
		}
		until := p.validUntil()
		waiting := slices.ContainsFunc(p.Issues, func(i Issue) bool { return awaitingRelease.has(i.Status) })
		if p.completeCancellations() || !until.Equal(estimate) || waiting && !until.IsZero() {
			p.save(tx)
		}
		return nil
	}
}
