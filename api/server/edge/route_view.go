package edge

import (
	"context"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// View implements service.HTTPRequest.
func (c *routeCall) View(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error {
	freshness, err := freshnessOf(c.Exchange)
	if err != nil {
		return err
	}
	if freshness.Level == base.Positioned {
		// The writes of a route return no position, so no position would cover the client's own.
		freshness = base.Freshness{}
	}
	view, err := c.on.edge.cluster.View(ctx, subject, freshness)
	if err != nil {
		return err
	}
	defer view.Close()
	if freshness.Level == base.Bounded {
		c.age.observe(view.Age())
	}
	if age, known := c.age.now(); known {
		c.SetHeader("Age", ageSeconds(age))
	}
	return fn(view)
}
