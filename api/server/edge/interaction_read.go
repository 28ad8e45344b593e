package edge

import (
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// open opens a view for a call, which may share one with others of its batch.
func (e *Edge) open(ctx context.Context, c *call, subject record.Subject) (View, func(), error) {
	c.about(subject)
	if c.shared != nil {
		view, done, err := c.shared.open(ctx, subject, c.freshness)
		if err == nil {
			c.saw(view.Position(), c.shared.age())
		}
		return view, done, err
	}
	view, err := e.cluster.View(ctx, subject, c.freshness)
	if err != nil {
		return nil, nil, err
	}
	c.saw(view.Position(), view.Age())
	return view, view.Close, nil
}

// glance gives a rule one view.
func (e *Edge) glance(ctx context.Context, subject record.Subject, f cluster.Freshness, rule func(View) error) error {
	view, err := e.cluster.View(ctx, subject, f)
	if err != nil {
		return err
	}
	defer view.Close()
	return rule(view)
}

// people finds whose numbers are, on views as fresh as f says.
func (e *Edge) people(f cluster.Freshness) people.Shards {
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		return e.glance(ctx, subject, f, func(v View) error { return look(v) })
	}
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
