package operations

import (
	"context"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// concealed holds the redactions for the patients of one request. It is safe for concurrent use.
type concealed struct {
	mu     sync.Mutex
	people map[record.Subject]*people.Concealment
}

func (c *concealed) of(person record.Subject) *people.Concealment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.people[person]
}

// retained returns the surviving NHS number, and records the patient's redaction. It must run before an order is
// disclosed.
func (p *prescribing) retained(ctx context.Context, person record.Subject) (record.Subject, error) {
	holder, err := people.ViewFunc(p.steps.View).Retained(ctx, fhir.Number(person))
	if err != nil {
		return person, err
	}
	p.concealed.mu.Lock()
	defer p.concealed.mu.Unlock()
	if p.concealed.people == nil {
		p.concealed.people = map[record.Subject]*people.Concealment{}
	}
	p.concealed.people[person] = holder.Concealed
	return record.Subject(holder.Number), nil
}
