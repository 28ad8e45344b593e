package operations

import (
	"context"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// redactions holds the redactions for the patients of one request. It is safe for concurrent use.
type redactions struct {
	mu     sync.Mutex
	people map[record.Subject]*people.Redaction
}

func (c *redactions) of(person record.Subject) *people.Redaction {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.people[person]
}

// survivingNumber returns the surviving NHS number, and records the patient's redaction. It must run before an order is
// disclosed.
func (p *call) survivingNumber(ctx context.Context, person record.Subject) (record.Subject, error) {
	holder, err := p.survivor(ctx, person)
	if err != nil {
		return person, err
	}
	return record.Subject(holder.Number), nil
}

// survivor is like survivingNumber, but also returns the number's status.
func (p *call) survivor(ctx context.Context, person record.Subject) (people.Holder, error) {
	holder, err := people.ViewFunc(p.store.View).Survivor(ctx, fhir.Number(person))
	if err != nil {
		return holder, err
	}
	p.redactions.mu.Lock()
	defer p.redactions.mu.Unlock()
	if p.redactions.people == nil {
		p.redactions.people = map[record.Subject]*people.Redaction{}
	}
	p.redactions.people[person] = holder.Restrictions
	return holder, nil
}
