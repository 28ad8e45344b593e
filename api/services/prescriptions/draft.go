package prescriptions

import (
	"fmt"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// draft is a prescription with a change in progress. Rules change an issue's status only through [draft.applyStep], which
// enforces the transition table.
type draft struct {
	prescription *Prescription
	now          time.Time
	change       Change
	// documents holds the documents to store with the change.
	documents []record.Write
	// invalid is the error of the first step that was rejected.
	invalid error
}

// begin starts a change to the issue at the given index.
func (p *Prescription) begin(e Event, m MessageID, by Actor, place int, now time.Time) *draft {
	return &draft{prescription: p, now: now, change: Change{
		Sequence: len(p.Changes) + 1, At: now, Event: e, Message: m, By: by, Issue: number(place), Item: -1,
	}}
}

// applyStep moves an issue and its items to new statuses. If items is nil, the table determines their statuses. If the table
// does not allow the step, it changes nothing and reports false, and finish fails.
func (d *draft) applyStep(place int, e Event, to Status, items []ItemStatus) bool {
	issue := &d.prescription.Issues[place]
	t, ok := rowFor(e, issue.Status, to)
	if !ok {
		d.reject(InvalidTransition)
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
			d.reject(InvalidItemTransition)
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

func (d *draft) reject(r Refusal) {
	if d.invalid == nil {
		d.invalid = r
	}
}

// attach stores a document with the change.
func (d *draft) attach(name string, body []byte) {
	if len(body) > 0 {
		d.documents = append(d.documents, record.Write{Key: d.prescription.documentKey(name), Version: d.prescription.version + 1, Body: body})
	}
}

// touched reports whether the change has any steps.
func (d *draft) touched() bool { return len(d.change.Steps) > 0 }

// finish logs the change, and stores the prescription and its documents.
func (d *draft) finish(tx *txn.Tx) error {
	if err := d.log(); err != nil {
		return err
	}
	d.prescription.save(tx)
	tx.BlindWrite(d.documents...)
	return nil
}

// log appends the change to the log. MaxChanges applies only to messages, so that timers and a death always take effect.
func (d *draft) log() error {
	if d.invalid != nil {
		return d.invalid
	}
	if len(d.prescription.Changes) >= MaxChanges && d.change.Message != "" || len(d.prescription.Changes) >= maxLog {
		return TooManyChanges
	}
	if last := len(d.prescription.Changes) - 1; last >= 0 && d.change.At.Before(d.prescription.Changes[last].At) {
		d.change.At = d.prescription.Changes[last].At // the previous change came from a node with a faster clock
	}
	d.prescription.Changes = append(d.prescription.Changes, d.change)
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
	p.addPostings(w)
	return nil
}

// addPostings fills in the search document, the postings and the due time of a write.
func (p *Prescription) addPostings(w *record.Write) {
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
		w.Postings = append(w.Postings, record.Labelled(w.Key))
	}
	if due, _ := p.nextDue(); !due.IsZero() {
		w.Postings = append(w.Postings, record.Due(due))
	}
}

// sameUUID reports whether two UUIDs are equal, ignoring case.
func sameUUID(a, b string) bool { return strings.EqualFold(a, b) }
