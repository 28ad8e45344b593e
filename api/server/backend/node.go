package backend

import (
	"context"

	"vertebra/cluster"
	"vertebra/index"
	"vertebra/storage/record"
)

// Node is a running node.
type Node struct{ *cluster.Node }

var _ Cluster = Node{}

// View implements Cluster.
func (n Node) View(ctx context.Context, subject record.Subject, f cluster.Freshness) (View, error) {
	return viewOf(n.Node.View(ctx, subject, f))
}

// viewOf keeps a nil *cluster.View from becoming a View that is not nil.
func viewOf(v *cluster.View, err error) (View, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}

// Search implements Cluster.
func (n Node) Search(ctx context.Context, q *index.Query, f cluster.Freshness) (Found, error) {
	found, err := n.Node.Search(ctx, q, f)
	return Found{
		Matches: found.Matches, TooMany: found.TooMany, Position: found.Position, Age: found.Age, Away: found.IsAway(),
		View: func(ctx context.Context, subject record.Subject) (View, error) {
			return viewOf(n.Node.ViewFound(ctx, found, subject))
		},
	}, err
}

// ControlRecords implements Cluster.
func (n Node) ControlRecords(ctx context.Context, table record.Table) ([]record.Record, error) {
	view, err := n.Node.View(ctx, record.ControlPrefix, cluster.Freshness{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	return view.ControlRecords(table)
}
