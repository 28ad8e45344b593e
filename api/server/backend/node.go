package backend

import (
	"context"

	"vertebra/api/framework/service"
	"vertebra/cluster"
	"vertebra/cluster/shard/readtrace"
	"vertebra/index"
	"vertebra/storage/record"
)

// Node adapts a running node to [Cluster].
type Node struct{ *cluster.Node }

var _ Cluster = Node{}

// View implements Cluster.
func (n Node) View(ctx context.Context, subject record.Subject, f cluster.Freshness) (View, error) {
	readtrace.From(ctx).Note(readtrace.Viewed)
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
func (n Node) Search(ctx context.Context, q *index.Query, f cluster.Freshness) (SearchResult, error) {
	readtrace.From(ctx).Note(readtrace.Searched)
	found, err := n.Node.Search(ctx, q, f)
	return SearchResult{
		Matches: found.Matches, TooMany: found.TooMany, Position: found.Position, Age: found.Age, Remote: found.IsRemote(),
		Omitted: found.Omitted,
		View: func(ctx context.Context, subject record.Subject) (View, error) {
			return viewOf(n.Node.ViewAtSearch(ctx, found, subject))
		},
	}, err
}

// ControlRecords implements Cluster.
func (n Node) ControlRecords(ctx context.Context, table record.Table) ([]record.Record, error) {
	readtrace.From(ctx).Note(readtrace.Viewed)
	view, err := n.Node.View(ctx, record.ControlPrefix, cluster.Freshness{Tables: []record.Table{table}})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	return view.ControlRecords(table)
}

// Supports implements Topology.
func (n Node) Supports(version int) bool { return n.Writes(version) }

// Snapshots implements Cluster.
func (n Node) Snapshots() service.Snapshots { return n.Node }

// Outbox implements Cluster.
func (n Node) Outbox() Outbox { return n.Jobs() }

// IsCopy implements Topology.
func (n Node) IsCopy() bool { return n.Control().IsCopy() }

// EndCopy implements Topology.
func (n Node) EndCopy(ctx context.Context) error { return n.Control().EndCopy(ctx) }
