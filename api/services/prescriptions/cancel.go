package prescriptions

import (
	"iter"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ReasonDeath is the cancellation reason for a patient's death. Such a cancellation gets no second response.
const ReasonDeath = "0007"

// cancelCodes maps an item's status to the response to its cancellation.
var cancelCodes = [endOfItemStatuses]CancelCode{
	ItemToBeDispensed: CodeCancelled, ItemWithDispenser: CodeMarked,
	ItemPartial: CodeActive, ItemOwing: CodeActive, ItemDispensed: CodeDispensed,
	ItemExpired: CodeExpired, ItemCancelled: CodeAlreadyCancelled, ItemNotDispensed: CodeNotDispensed,
}

// cancel cancels one item in every issue in which it can still be dispensed, or marks it if a pharmacy has the issue.
// The response describes the current issue. If that response says that it is too late, and no other issue changes,
// the cancellation has no effect.
func cancel(tx *txn.Tx, p *Prescription, c *Cancel, now time.Time) (Result, error) {
	place := p.itemIndex(c.Item)
	if earlier := p.findChange(c.Message, EventCancel); earlier != nil {
		if earlier.Item != place { // replaying the response would wrongly report this item as cancelled
			return Result{}, InvalidCancellation
		}
		return p.replay(tx, earlier)
	}
	if p.isPlaceholder() {
		return p.cancelEarly(tx, c, now)
	}
	if place < 0 {
		return Result{Prescription: p, Item: -1, CancelCode: CodeUnknown}, nil
	}
	issue := p.CurrentIssue()
	item := &issue.Items[place]
	resp := cancelCodes[item.Status]
	if item.Pending() && !item.Cancellation.By.same(c.By) {
		resp = CodeOtherPrescriber
	}
	d := p.begin(EventCancel, c.Message, c.By, p.Current, now)
	d.change.Item, d.change.CancelCode, d.change.Reason = place, resp, c.Reason
	result := Result{Prescription: p, Issue: p.IssueNumber(), Item: place, CancelCode: resp}
	asked := c.cancellation(now)
	// Mark the item in each issue that a dispenser has, unless another prescriber has already marked it.
	var marked bool
	for i := range p.Issues {
		item := &p.Issues[i].Items[place]
		if !atDispenser.has(item.Status) || item.Pending() && !item.Cancellation.By.same(asked.By) {
			continue
		}
		item.Cancellation, marked = asked, true
	}
	if resp == CodeMarked {
		var err error
		if result.Holder, err = p.HolderOf(tx.Untracked(), result.Issue); err != nil {
			return Result{}, err
		}
	}
	// Cancelling the last active item also cancels the issue.
	for i := range d.prescription.Issues {
		d.cancelIn(i, place, asked)
	}
	d.advance()
	if marked || d.touched() || resp == CodeAlreadyCancelled {
		marked = p.markReturnable(place, asked) || marked
	}
	if !marked && !d.touched() {
		return result, nil
	}
	d.attach(documentCancellation+string(c.Message), c.Body)
	result.At = now
	return result, d.finish(tx)
}

// markReturnable marks an item for cancellation in each issue that can still be returned, so that the return cancels
// it. It keeps earlier marks, and reports whether it added any.
func (p *Prescription) markReturnable(place int, asked Cancellation) (marked bool) {
	for i := range p.Issues {
		issue := &p.Issues[i]
		if item := &issue.Items[place]; !item.Cancellation.IsRequested() && issue.canBeReturned() {
			item.Cancellation, marked = asked, true
		}
	}
	return marked
}

// canBeReturned reports whether a pharmacy can return the issue, if necessary after withdrawing its notifications.
func (i *Issue) canBeReturned() bool {
	return isValidFrom(EventReturn, i.Status) || isValidFrom(EventWithdraw, i.Status)
}

func (c *Cancel) cancellation(now time.Time) Cancellation {
	return Cancellation{Message: c.Message, Reason: c.Reason, ReasonDisplay: c.ReasonDisplay, By: c.By, At: now}
}

// cancelIn cancels an item in one issue, if there is anything to cancel.
func (d *draft) cancelIn(i, place int, asked Cancellation) {
	all := make([]Cancellation, len(d.prescription.Items))
	all[place] = asked
	d.cancelAllIn(i, all)
}

// cancelAllIn applies the cancellations, which are indexed by item, to one issue. It uses a single step, because a step
// for each item of 100 issues would exceed the limit of a log entry.
func (d *draft) cancelAllIn(i int, asked []Cancellation) {
	issue := &d.prescription.Issues[i]
	statuses, to := make([]ItemStatus, len(issue.Items)), Cancelled
	var places []int
	for k := range issue.Items {
		if statuses[k] = issue.Items[k].Status; asked[k].IsRequested() && statuses[k] == ItemToBeDispensed {
			statuses[k], places = ItemCancelled, append(places, k)
		}
		if activeItems.has(statuses[k]) {
			to = issue.Status
		}
	}
	if len(places) == 0 || !isValidFrom(EventCancel, issue.Status) || !d.applyStep(i, EventCancel, to, statuses) {
		return
	}
	for _, k := range places {
		issue.Items[k].Cancellation = asked[k]
	}
}

// createPlaceholder creates a placeholder for a cancellation that arrives before its order.
func (c *Cancel) createPlaceholder(tx *txn.Tx, version uint64, now time.Time) (Result, error) {
	p := &Prescription{
		ID: c.ID, Person: c.Person, Course: Acute, Written: now,
		Items:  []Item{{ID: c.Item, Issues: 1}},
		Issues: []Issue{{Items: []ItemState{{}}}},
	}
	p.version = version - 1
	d := p.begin(EventCancel, c.Message, c.By, 0, now)
	d.change.Item, d.change.CancelCode, d.change.Reason = 0, CodeUnknown, c.Reason
	d.applyStep(0, EventCancel, Placeholder, []ItemStatus{ItemCancelled})
	p.Issues[0].Items[0].Cancellation = c.cancellation(now)
	d.attach(documentCancellation+string(c.Message), c.Body)
	return Result{At: now, Item: -1, CancelCode: CodeUnknown}, d.finish(tx)
}

// cancelEarly adds another cancelled item to a placeholder.
func (p *Prescription) cancelEarly(tx *txn.Tx, c *Cancel, now time.Time) (Result, error) {
	result := Result{Item: -1, CancelCode: CodeUnknown}
	if p.itemIndex(c.Item) >= 0 || !isValidFrom(EventCancel, p.Issues[0].Status) {
		return result, nil
	}
	if len(p.Items) == maxPlaceholders { // R-0008 would imply that the cancellation was stored
		return Result{}, InvalidCancellation
	}
	d := p.begin(EventCancel, c.Message, c.By, 0, now)
	d.change.Item, d.change.CancelCode, d.change.Reason = len(p.Items), CodeUnknown, c.Reason
	p.Items = append(p.Items, Item{ID: c.Item, Issues: 1})
	issue := &p.Issues[0]
	issue.Items = append(issue.Items, ItemState{})
	statuses := make([]ItemStatus, len(issue.Items))
	for k := range statuses {
		statuses[k] = ItemCancelled
	}
	if d.applyStep(0, EventCancel, Placeholder, statuses) {
		issue.Items[len(statuses)-1].Cancellation = c.cancellation(now)
	}
	result.At = now
	d.attach(documentCancellation+string(c.Message), c.Body)
	return result, d.finish(tx)
}

// StopAtDeath is the service.EndFunc that stops the prescriptions of the transaction's patient, who has died.
//
// Later pass: the death's follow-up repeats it, and an order fails once the death has committed.
func StopAtDeath(tx *txn.Tx, now time.Time) (more bool, err error) {
	return changeSome(tx, All(tx.Untracked(), tx.Subject()), func(p *Prescription) error { return p.stop(tx, now) })
}

// changeSome calls change for each prescription until the transaction is large, and reports whether it stopped early.
// Only those that change become preconditions.
func changeSome(tx *txn.Tx, all iter.Seq2[*Prescription, error], change func(*Prescription) error) (more bool, err error) {
	const batchBytes = record.MaxMutationBytes / 8 // postings and keys take as much again
	size := 0
	for p, err := range all {
		if err != nil || size >= batchBytes {
			return err == nil, err
		}
		before := len(tx.Pending().Writes)
		if err := change(p); err != nil {
			return false, err
		}
		for _, w := range tx.Pending().Writes[before:] {
			size += len(w.Body) + len(w.Attributes) + len(w.Document)
		}
	}
	return false, nil
}

// stop cancels the items that have not been released, and marks the others. Its log entry has no message ID, so no
// later message is mistaken for a retry.
func (p *Prescription) stop(tx *txn.Tx, now time.Time) error {
	p.CatchUp(now)
	d := p.begin(EventDeath, "", Actor{}, p.Current, now)
	d.change.Reason = ReasonDeath
	asked, marked := Cancellation{Reason: ReasonDeath, ReasonDisplay: "Notification of Death", At: now}, false
	for k := range p.Items {
		marked = p.markReturnable(k, asked) || marked
	}
	for i := range p.Issues {
		for k := range p.Items {
			d.cancelIn(i, k, asked)
		}
	}
	d.advance()
	if !marked && !d.touched() {
		return nil
	}
	return d.finish(tx)
}
