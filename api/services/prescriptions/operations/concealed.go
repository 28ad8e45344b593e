package operations

import (
	"context"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// concealed is what restricted people conceal, whose orders a call gives out. Parts of the call may be on their way at once:
// it is safe for concurrent use.
type concealed struct {
	mu     sync.Mutex
	people map[record.Subject]*people.Concealment
}

func (c *concealed) of(person record.Subject) *people.Concealment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.people[person]
}

// retained is the person that a merged number stands for, known here or not. It notes what that person conceals, and
// everything that gives out an order asks it first.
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
