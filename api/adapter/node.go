package adapter

import (
	"context"
	"slices"

	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/readtrace"
	"vertebra/index"
	"vertebra/storage/record"
)

// Node adapts a running node to [backend.Cluster].
type Node struct{ *cluster.Node }

var _ backend.Cluster = Node{}

// View implements backend.Cluster.
func (n Node) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	readtrace.From(ctx).Note(readtrace.Viewed)
	return viewOf(n.Node.View(ctx, subject, f))
}

// viewOf keeps a nil *cluster.View from becoming a View that is not nil.
func viewOf(v *cluster.View, err error) (backend.View, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}

// Search implements backend.Cluster.
func (n Node) Search(ctx context.Context, q *index.Query, f base.Freshness) (backend.SearchResult, error) {
	readtrace.From(ctx).Note(readtrace.Searched)
	found, err := n.Node.Search(ctx, q, f)
	return backend.SearchResult{
		Matches: found.Matches, TooMany: found.TooMany, Position: found.Position, Age: found.Age, Remote: found.IsRemote(),
		Omitted: found.Omitted,
		View: func(ctx context.Context, subject record.Subject) (backend.View, error) {
			return viewOf(n.Node.ViewAtSearch(ctx, found, subject))
		},
	}, err
}

// ControlRecords implements backend.Cluster.
func (n Node) ControlRecords(ctx context.Context, table record.Table) ([]record.Record, error) {
	readtrace.From(ctx).Note(readtrace.Viewed)
	view, err := n.Node.View(ctx, record.ControlPrefix, base.Freshness{Tables: []record.Table{table}})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	return view.ControlRecords(table)
}

// Supports implements backend.Topology.
func (n Node) Supports(version int) bool { return n.Writes(version) }

// Snapshots implements backend.Cluster.
func (n Node) Snapshots() service.Snapshots { return n.Node }

// Outbox implements backend.Cluster.
func (n Node) Outbox() backend.Outbox { return n.Jobs() }

// IsCopy implements backend.Topology.
func (n Node) IsCopy() bool { return n.Control().IsCopy() }

// EndCopy implements backend.Topology.
func (n Node) EndCopy(ctx context.Context) error { return n.Control().EndCopy(ctx) }

// Members implements backend.Topology.
func (n Node) Members() []backend.Member {
	leaders := map[placement.ShardID]string{}
	for _, s := range n.Table().Shards()[1:] {
		leaders[placement.ShardID(s.ID)] = s.Leader()
	}
	state := n.Control().Directory.Load()
	members := backend.MembersOf(state.Nodes, state.Placement, leaders)
	if gossip := n.Control().Connections.Gossip; gossip != nil {
		for _, seen := range gossip.Members() {
			if i := slices.IndexFunc(members, func(m backend.Member) bool { return m.ID == seen.ID }); i >= 0 {
				members[i].Left = seen.Liveness == membership.Gone
			}
		}
	}
	return members
}
