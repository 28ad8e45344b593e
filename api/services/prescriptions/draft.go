package prescriptions

import (
	"fmt"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// draft is a prescription while one message changes it. Whatever a rule does to an
// issue goes through take, which holds it against the table; so no rule can do what
// the table does not say.
type draft struct {
	*Prescription
	now    time.Time
	change Change
	// sent are the documents that go with it.
	sent []record.Write
	// invalid is the first step that the table does not know.
	invalid error
}

// begin begins a change. The log names messages by their id, and the issue by its
// number.
func (p *Prescription) begin(e Event, m MessageID, by Actor, place int, now time.Time) *draft {
	return &draft{Prescription: p, now: now, change: Change{
		Sequence: len(p.Changes) + 1, At: now, Event: e, Message: m, By: by, Issue: number(place), Item: -1,
	}}
}

// take has an issue take a step: the event's row that leads to the status, with what
// become of the items. items is nil where the row says what each becomes. It reports
// whether the table has such a step; where it has not, nothing is changed and finish
// refuses.
func (d *draft) take(place int, e Event, to Status, items []ItemStatus) bool {
	issue := &d.Issues[place]
	t, ok := rowFor(e, issue.Status, to)
	if !ok {
		d.refuse(InvalidTransition)
		return false
	}
	step := Step{Issue: place, Event: e, From: issue.Status, To: to, Items: make([]ItemStep, len(issue.Items))}
	for k := range issue.Items {
		was := issue.Items[k].Status
		becomes := t.move(was)
		if items != nil {
			becomes = items[k]
		}
		if !t.admits(was, becomes) || !allowedItems[to].has(becomes) {
			d.refuse(InvalidItemTransition)
			return false
		}
		step.Items[k] = ItemStep{was, becomes}
	}
	for k := range step.Items {
		issue.Items[k].Status = step.Items[k].To
	}
	issue.Status = to
	switch {
	case !to.Completed():
		issue.Completed = time.Time{}
	case !step.From.Completed() || e == EventNoClaim:
		issue.Completed = d.now
	}
	d.change.Steps = append(d.change.Steps, step)
	return true
}

func (d *draft) refuse(r Refusal) {
	if d.invalid == nil {
		d.invalid = r
	}
}

// attach keeps a document with the prescription.
func (d *draft) attach(name string, body []byte) {
	if len(body) > 0 {
		d.sent = append(d.sent, record.Write{Key: d.documentKey(name), Version: d.version + 1, Body: body})
	}
}

// touched reports whether the change does anything.
func (d *draft) touched() bool { return len(d.change.Steps) > 0 }

// finish returns the mutation of the change: one write, conditional on the version
// that was read. Messages may not change a prescription more than MaxChanges times;
// the clock and a death may.
func (d *draft) finish(tx *txn.Tx) error {
	if d.invalid != nil {
		return d.invalid
	}
	if len(d.Changes) >= MaxChanges && d.change.Message != "" || len(d.Changes) >= maxLog {
		return InvalidTransition
	}
	if last := len(d.Changes) - 1; last >= 0 && d.change.At.Before(d.Changes[last].At) {
		d.change.At = d.Changes[last].At // the previous change came from a node with a faster clock
	}
	d.Changes = append(d.Changes, d.change)
	d.save(tx)
	tx.BlindWrite(d.sent...)
	return nil
}

// save stores the next version of the prescription. It does not use Table.Put, because the first version comes from the
// alias attempt and need not be 1.
func (p *Prescription) save(tx *txn.Tx) {
	key := p.ID.key(p.Person)
	tx.Version(key) // adds the precondition
	p.version++
	prescriptionTable.BlindPut(tx, key, p.version, p)
}

// encode fills in the body, attributes, search postings and due time of a write.
func (p *Prescription) encode(w *record.Write) (err error) {
	if w.Body, err = encode(p.code); err != nil {
		return fmt.Errorf("encode a prescription with %d changes: %w", len(p.Changes), err)
	}
	if w.Attributes, err = p.attributes(); err != nil {
		return fmt.Errorf("encode the packs of a prescription: %w", err)
	}
	if p.Deleted.IsZero() {
		issue := p.CurrentIssue()
		written := p.Written.UTC().Format(dateForm)
		document := index.Document(nil).
			With(fieldOf, strings.Join([]string{string(p.Person), p.ID.String(), written}, separator)).
			With(fieldNominated, p.Nominated).
			With(fieldStatus, issue.Status.Code()).
			With(fieldWritten, written).
			With(fieldPrescriber, p.Prescriber.Organisation).
			With(fieldDispenser, issue.Dispenser.Organisation)
		w.Document = document
		for _, posting := range profile().Postings(document) {
			w.Postings = append(w.Postings, record.Posting(posting))
		}
	}
	if due, _ := p.next(); !due.IsZero() {
		w.Postings = append(w.Postings, record.Due(due))
	}
	return nil
}

// is reports whether two ids of messages or answers are one: they are UUIDs.
func is(a, b string) bool { return strings.EqualFold(a, b) }
