package cluster

import (
	"context"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/requests"
	"vertebra/index"
	"vertebra/storage/record"
)

// The methods in this file serve the requests of services.

// View opens a view of the subject's shard that satisfies f; see [requests.Router.View].
func (n *Node) View(ctx context.Context, subject record.Subject, f base.Freshness) (*View, error) {
	if f.UnlessLeaderless {
		return n.router.ViewUnlessLeaderless(ctx, subject, f)
	}
	return n.router.View(ctx, subject, f)
}

// Update runs a transaction on a subject, and returns once its mutation is visible; see [requests.Router.Update].
func (n *Node) Update(
	ctx context.Context, subject record.Subject, request record.RequestID, rule base.TxnFunc,
) (base.TxnResult, error) {
	return n.router.Update(ctx, subject, request, rule)
}

// UpdateAll runs a batch of independent transactions; see [requests.Router.UpdateAll].
func (n *Node) UpdateAll(ctx context.Context, txns []base.BatchTxn) []base.BatchResult {
	return n.router.UpdateAll(ctx, txns)
}

// Search finds the subjects that match a query in all shards; see [requests.Router.Search].
func (n *Node) Search(ctx context.Context, q *index.Query, f base.Freshness) (requests.SearchResult, error) {
	return n.router.Search(ctx, q, f)
}

// ViewAtSearch opens a view of the subject's shard at the position at which it was searched.
func (n *Node) ViewAtSearch(ctx context.Context, found requests.SearchResult, subject record.Subject) (*View, error) {
	return n.router.ViewAtSearch(ctx, found, subject)
}

// ViewSnapshot calls read with the subject's shard as it was at a [Node.Moment].
func (n *Node) ViewSnapshot(
	ctx context.Context, m record.Moment, subject record.Subject, read func(record.Reader) error,
) error {
	return n.router.ViewSnapshot(ctx, m, subject, read)
}

// Walk visits the next page of subjects that may have records in the tables at m, and returns the next cursor.
func (n *Node) Walk(
	ctx context.Context, m record.Moment, from record.Cursor, tables []record.Table,
	visit func(record.Subject, record.Reader) error,
) (record.Cursor, error) {
	return n.router.Walk(ctx, m, from, tables, visit)
}

// Now returns the cluster time, the source of all record timestamps. Never compare it with the system clock.
func (n *Node) Now() time.Time { return n.host.Clock.Now() }

// Writes reports whether all nodes support a cluster version, so that its formats may be written.
func (n *Node) Writes(version int) bool { return n.control.Writes(version) }

// Backfilled reports whether the named backfill is complete on every data shard.
func (n *Node) Backfilled(ctx context.Context, name string) (bool, error) {
	return n.jobs.Backfilled(ctx, name)
}

// RemoteRoundTrip returns the longest round trip to a live node in another data centre, or 0 if there is none.
func (n *Node) RemoteRoundTrip() time.Duration { return n.host.RemoteRoundTrip() }

// FirstShard returns the shard that held a subject when the cluster was created. No split or merge changes it.
func (n *Node) FirstShard(subject record.Subject) base.ShardID { return n.table.FirstShard(subject) }

// ShardCounts returns the number of data shards when the cluster was created, and the number that this node knows now.
func (n *Node) ShardCounts() (first, now int) { return n.table.ShardCounts() }

// Shard returns the ID of the shard that holds a subject.
func (n *Node) Shard(subject record.Subject) base.ShardID { return n.table.ShardOf(subject).ID }

// SameShard reports whether two subjects are in the same shard and this node serves it. A split may change that at any
// time.
func (n *Node) SameShard(a, b record.Subject) bool {
	s := n.table.ShardOf(a)
	return s == n.table.ShardOf(b) && s.Serving() != nil
}

// Leaders returns the slot ranges led in this node's data centre, in slot order, from local knowledge only. It omits
// leaders that advertise no client address or a wildcard one.
//
// Clients send writes for other ranges to this node. Forwarding them is no slower, and it shows the leader which data
// centre they come from, so that leadership can move there.
func (n *Node) Leaders() (all []base.LeaderRange) {
	e := n.control.Directory.Load()
	for _, s := range n.table.Shards()[1:] {
		of, placed := e.Placement.Shard(placement.ShardID(s.ID))
		leader, err := placement.ParseServer(s.Leader())
		at, known := e.Node(leader.Node)
		if !placed || err != nil || !known || at.DataCentre != n.config.DataCentre {
			continue
		}
		if at.Addresses.GRPC != "" && !placement.IsWildcardAddress(at.Addresses.GRPC) {
			all = append(all, base.LeaderRange{First: record.Slot(of.Low), Last: record.Slot(of.High), GRPC: at.Addresses.GRPC})
		}
	}
	slices.SortFunc(all, func(a, b base.LeaderRange) int { return int(a.First) - int(b.First) })
	return all
}
