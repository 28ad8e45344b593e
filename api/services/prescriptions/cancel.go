package prescriptions

import (
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ReasonDeath is the reason of a cancellation whose answer nobody waits for.
const ReasonDeath = "0007"

// cancelAnswers is what a cancellation is answered by the item's status (contract
// 2.9).
var cancelAnswers = [endOfItemStatuses]Answer{
	ItemToBeDispensed: AnswerCancelled, ItemWithDispenser: AnswerMarked,
	ItemPartial: AnswerActive, ItemOwing: AnswerActive, ItemDispensed: AnswerDispensed,
	ItemExpired: AnswerExpired, ItemCancelled: AnswerAlready, ItemNotDispensed: AnswerNotDispense,
}

// cancel is the rule that cancels one item, in the current issue, every later one, and
// earlier ones of which something may still be dispensed. The answer is that of the current one.
func cancel(tx *txn.Tx, p *Prescription, c *Cancel, now time.Time) (Result, error) {
	place := p.itemPlace(c.Item)
	if said := p.said(c.Message, EventCancel); said != nil {
		if said.Item != place { // the answer to the other would say that this one is cancelled
			return Result{}, InvalidCancellation
		}
		return p.replay(tx, said)
	}
	if p.placeholder() {
		return p.cancelEarly(tx, c, now)
	}
	if place < 0 {
		return Result{Prescription: p, Item: -1, Answer: AnswerUnknown}, nil
	}
	issue := p.CurrentIssue()
	item := &issue.Items[place]
	answer := cancelAnswers[item.Status]
	if item.Pending() && !item.Cancellation.By.same(c.By) {
		answer = AnswerOther
	}
	d := p.begin(EventCancel, c.Message, c.By, p.Current, now)
	d.change.Item, d.change.Answer, d.change.Reason = place, answer, c.Reason
	result := Result{Prescription: p, Issue: p.IssueNumber(), Item: place, Answer: answer}
	asked := c.asked(now)
	// The item is marked in each issue in which a dispenser has it, unless another prescriber has asked for that.
	var marked bool
	for i := range p.Issues {
		item := &p.Issues[i].Items[place]
		if !atDispenser.has(item.Status) || item.Pending() && !item.Cancellation.By.same(asked.By) {
			continue
		}
		item.Cancellation, marked = asked, true
	}
	if answer == AnswerMarked {
		var err error
		if result.Holder, err = p.HolderOf(tx.Untracked(), result.Issue); err != nil {
			return Result{}, err
		}
	}
	// Where it was the last active item, the issue is cancelled.
	for i := range d.Issues {
		d.cancelIn(i, place, asked)
	}
	d.advance()
	if !marked && !d.touched() {
		return result, nil
	}
	d.attach(documentCancellation+string(c.Message), c.Body)
	result.At = now
	return result, d.finish(tx)
}

func (c *Cancel) asked(now time.Time) Cancellation {
	return Cancellation{Message: c.Message, Reason: c.Reason, ReasonDisplay: c.ReasonDisplay, By: c.By, At: now}
}

// cancelIn cancels an item in one issue, if there is anything to cancel.
func (d *draft) cancelIn(i, place int, asked Cancellation) {
	all := make([]Cancellation, len(d.Items))
	all[place] = asked
	d.cancelAllIn(i, all)
}

// cancelAllIn cancels in one issue each item that it is asked for: in one step, as a change
// of a long repeat has room for no more.
func (d *draft) cancelAllIn(i int, asked []Cancellation) {
	issue := &d.Issues[i]
	statuses, to := make([]ItemStatus, len(issue.Items)), Cancelled
	var places []int
	for k := range issue.Items {
		if statuses[k] = issue.Items[k].Status; asked[k].Asked() && statuses[k] == ItemToBeDispensed {
			statuses[k], places = ItemCancelled, append(places, k)
		}
		if activeItems.has(statuses[k]) {
			to = issue.Status
		}
	}
	if len(places) == 0 || !starts(EventCancel, issue.Status) || !d.take(i, EventCancel, to, statuses) {
		return
	}
	for _, k := range places {
		issue.Items[k].Cancellation = asked[k]
	}
}

// early returns a prescription of which nothing is known but that it is cancelled.
func (c *Cancel) early(tx *txn.Tx, version uint64, now time.Time) (Result, error) {
	p := &Prescription{
		ID: c.ID, Person: c.Person, Course: Acute, Written: now,
		Items:  []Item{{ID: c.Item, Issues: 1}},
		Issues: []Issue{{Items: []ItemState{{}}}},
	}
	p.version = version - 1
	d := p.begin(EventCancel, c.Message, c.By, 0, now)
	d.change.Item, d.change.Answer, d.change.Reason = 0, AnswerUnknown, c.Reason
	d.take(0, EventCancel, Placeholder, []ItemStatus{ItemCancelled})
	p.Issues[0].Items[0].Cancellation = c.asked(now)
	d.attach(documentCancellation+string(c.Message), c.Body)
	return Result{At: now, Item: -1, Answer: AnswerUnknown}, d.finish(tx)
}

// cancelEarly notes one more item of an order that has not come.
func (p *Prescription) cancelEarly(tx *txn.Tx, c *Cancel, now time.Time) (Result, error) {
	result := Result{Item: -1, Answer: AnswerUnknown}
	if p.itemPlace(c.Item) >= 0 || !starts(EventCancel, p.Issues[0].Status) {
		return result, nil
	}
	if len(p.Items) == maxPlaceholders { // who is told that it is unknown counts on its being noted
		return Result{}, InvalidCancellation
	}
	d := p.begin(EventCancel, c.Message, c.By, 0, now)
	d.change.Item, d.change.Answer, d.change.Reason = len(p.Items), AnswerUnknown, c.Reason
	p.Items = append(p.Items, Item{ID: c.Item, Issues: 1})
	issue := &p.Issues[0]
	issue.Items = append(issue.Items, ItemState{})
	statuses := make([]ItemStatus, len(issue.Items))
	for k := range statuses {
		statuses[k] = ItemCancelled
	}
	if d.take(0, EventCancel, Placeholder, statuses) {
		issue.Items[len(statuses)-1].Cancellation = c.asked(now)
	}
	result.At = now
	d.attach(documentCancellation+string(c.Message), c.Body)
	return result, d.finish(tx)
}

// stopAll stops the prescriptions of the transaction's patient, who has died. Only those that change become
// preconditions.
func stopAll(tx *txn.Tx, now time.Time) error {
	for p, err := range All(tx.Untracked(), tx.Subject()) {
		if err != nil {
			return err
		}
		if err := p.stop(tx, now); err != nil {
			return err
		}
	}
	return nil
}

// StopAtDeath adds to a mutation that records the death of a person that the person's prescriptions are stopped: both are one
// mutation, so that nothing is given out for a person known to be dead, and nothing is stopped for a death that was not
// recorded. That holds for loads too, of which nobody is told.
func StopAtDeath(tx *txn.Tx, now time.Time) error {
	for _, w := range tx.Pending().Writes {
		if w.Key.Table == record.Demographics && people.DeathOf(w.Body).Dead {
			return stopAll(tx, now)
		}
	}
	return nil
}

// stop cancels whatever of a prescription is not yet dispensed. No message did it, so
// no later one is taken for it.
func (p *Prescription) stop(tx *txn.Tx, now time.Time) error {
	d := p.begin(EventDeath, "", Actor{}, p.Current, now)
	d.change.Reason = ReasonDeath
	asked, marked := Cancellation{Reason: ReasonDeath, ReasonDisplay: "Notification of Death", At: now}, false
	for i := range p.Issues {
		issue := &p.Issues[i]
		// What was handed over may be withdrawn yet, and then be returned.
		out := starts(EventReturn, issue.Status) || starts(EventWithdraw, issue.Status)
		for k := range issue.Items {
			if item := &issue.Items[k]; out && !item.Cancellation.Asked() {
				item.Cancellation, marked = asked, true
			}
			d.cancelIn(i, k, asked)
		}
	}
	d.advance()
	if !marked && !d.touched() {
		return nil
	}
	return d.finish(tx)
}
