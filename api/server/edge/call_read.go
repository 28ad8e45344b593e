package edge

import (
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// open opens a view for a call, which may share one with others of its batch.
func (e *Edge) open(ctx context.Context, c *call, subject record.Subject) (View, func(), error) {
	c.addSubject(subject)
	if c.shared != nil {
		view, done, err := c.shared.open(ctx, subject, c.freshness)
		if err == nil {
			c.observe(view.Position(), c.shared.age())
		}
		return view, done, err
	}
	view, err := e.cluster.View(ctx, subject, c.freshness)
	if err != nil {
		return nil, nil, err
	}
	c.observe(view.Position(), view.Age())
	return view, view.Close, nil
}

// supersededBy returns the number that a superseded one was merged into.
func supersededBy(err error) (fhir.Number, bool) {
	if err == nil {
		return "", false
	}
	var superseded *people.SupersededError
	if errors.As(err, &superseded) {
		return superseded.By, true
	}
	return "", false
}
