package prescriptions

import (
	"encoding/json"
	"fmt"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// EventCancelledLater is the type of the event that an item was cancelled which had only
// been marked for it when that was asked: who asked is to be sent a second answer.
const EventCancelledLater = "prescription-cancelled-later"

// cancelledLater is the event's body: places in the prescription, and when it was.
type cancelledLater struct {
	ID    ID    `json:"prescription"`
	Issue int   `json:"issue"`
	Item  int   `json:"item"`
	At    int64 `json:"at"` // in microseconds since 1970
}

// later are the items that a return has cancelled, of which those who asked are told:
// nobody waits to hear it of the dead.
func (p *Prescription) later(c *Change) (all []cancelledLater) {
	for _, step := range c.Steps {
		for k, item := range step.Items {
			if step.Event == EventCancel && item.From != item.To && p.Issues[step.Issue].Items[k].Cancellation.Reason != ReasonDeath {
				all = append(all, cancelledLater{p.ID, step.Issue, k, c.At.UnixMicro()})
			}
		}
	}
	return all
}

// toBeTold are the places of those items.
func (p *Prescription) toBeTold(c *Change) (places []int) {
	for _, l := range p.later(c) {
		places = append(places, l.Item)
	}
	return places
}

// tellLater adds to a change's mutation that those who asked are to be told.
func (p *Prescription) tellLater(tx *txn.Tx, c *Change) error {
	for _, l := range p.later(c) {
		body, err := json.Marshal(l)
		if err != nil {
			return err
		}
		tx.Emit(record.Event{Type: EventCancelledLater, Subject: p.Person, Body: body})
	}
	return nil
}

// Later reads from the event what was asked, and what came of it. It is false for an event
// of another type, and where nothing is left to tell of.
func Later(r record.Reader, e record.Event) (c Cancel, result Result, ok bool, err error) {
	if e.Type != EventCancelledLater {
		return c, result, false, nil
	}
	var l cancelledLater
	if err := json.Unmarshal(e.Body, &l); err != nil {
		return c, result, false, fmt.Errorf("%w: event of %d bytes", txn.ErrCorrupt, len(e.Body))
	}
	p, found, err := load(r, l.ID.key(e.Subject))
	if err != nil || !found || l.Issue < 0 || l.Issue >= len(p.Issues) || l.Item < 0 || l.Item >= len(p.Items) {
		return c, result, false, err
	}
	asked := p.Issues[l.Issue].Items[l.Item].Cancellation
	c = Cancel{
		Message: asked.Message, ID: p.ID, Person: p.Person, Item: p.Items[l.Item].ID,
		Reason: asked.Reason, ReasonDisplay: asked.ReasonDisplay, By: asked.By,
	}
	c.Body, err = p.CancellationBody(r, c.Message)
	return c, Result{At: time.UnixMicro(l.At), Prescription: p, Issue: number(l.Issue), Item: l.Item, Answer: AnswerCancelled}, asked.Asked(), err
}
