package prescriptions

import (
	"encoding/json"
	"fmt"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// EventCancelledLater is the type of the event for a pending cancellation that has taken effect. It triggers a second
// response to the prescriber.
const EventCancelledLater = "prescription-cancelled-later"

// cancelledLater is the body of that event. Issue and Item are indexes.
type cancelledLater struct {
	ID    ID    `json:"prescription"`
	Issue int   `json:"issue"`
	Item  int   `json:"item"`
	At    int64 `json:"at"` // Unix microseconds
}

// appliedCancellations returns the pending cancellations that a return has applied, except those caused by a death.
func (p *Prescription) appliedCancellations(c *Change) (all []cancelledLater) {
	for _, step := range c.Steps {
		for k, item := range step.Items {
			if step.Event == EventCancel && item.From != item.To && p.Issues[step.Issue].Items[k].Cancellation.Reason != ReasonDeath {
				all = append(all, cancelledLater{p.ID, step.Issue, k, c.At.UnixMicro()})
			}
		}
	}
	return all
}

// cancelledItems returns the item indexes of those cancellations.
func (p *Prescription) cancelledItems(c *Change) (places []int) {
	for _, l := range p.appliedCancellations(c) {
		places = append(places, l.Item)
	}
	return places
}

// emitCancellations emits an event for each of those cancellations.
func (p *Prescription) emitCancellations(tx *txn.Tx, c *Change) error {
	for _, l := range p.appliedCancellations(c) {
		body, err := json.Marshal(l)
		if err != nil {
			return err
		}
		tx.Emit(record.Event{Type: EventCancelledLater, Subject: p.Person, Body: body})
	}
	return nil
}

// DeferredCancellation returns the original request and the result of an EventCancelledLater. It reports false for any other event,
// and if the prescription no longer exists.
func DeferredCancellation(r record.Reader, e record.Event) (c Cancel, result Result, ok bool, err error) {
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
	return c, Result{At: time.UnixMicro(l.At), Prescription: p, Issue: number(l.Issue), Item: l.Item, CancelCode: CodeCancelled}, asked.IsRequested(), err
}
