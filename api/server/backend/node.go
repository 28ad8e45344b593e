package backend

import (
	"context"
	"time"

	"vertebra/api/framework/service"
	"vertebra/cluster"
	"vertebra/cluster/background"
	"vertebra/index"
	"vertebra/storage/record"
)

// Node is a running node.
type Node struct{ *cluster.Node }

// Optional methods of a Cluster, which a test cluster may omit.
type (
	// Versioned reports whether every node supports a cluster version.
	Versioned interface{ Writes(version int) bool }
	// Colocator reports whether two subjects are in one local shard.
	Colocator interface {
		SameShard(a, b record.Subject) bool
	}
	// Backfiller reports whether a backfill has finished in every shard.
	Backfiller interface {
		Backfilled(ctx context.Context, name string) (bool, error)
	}
	splitter interface {
		FirstShard(record.Subject) cluster.ShardID
	}
)

// Callers fall back silently if an optional method is missing, so check that a real node has them all.
var (
	_ Cluster           = Node{}
	_ Versioned         = Node{}
	_ Colocator         = Node{}
	_ Backfiller        = Node{}
	_ splitter          = Node{}
	_ service.Snapshots = Node{}
)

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
func (n Node) Search(ctx context.Context, q *index.Query, f cluster.Freshness) (SearchResult, error) {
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
	view, err := n.Node.View(ctx, record.ControlPrefix, cluster.Freshness{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	return view.ControlRecords(table)
}

// Scheduler returns the node's scheduler of background work.
func (n Node) Scheduler() *background.Scheduler { return n.Node.Workers.Scheduler }

// SchedulerOf returns the scheduler of the node behind c. If there is no node, it returns nil, which never waits.
func SchedulerOf(c Cluster) *background.Scheduler {
	if node, ok := c.(interface{ Scheduler() *background.Scheduler }); ok {
		return node.Scheduler()
	}
	return nil
}

// RemoteRoundTrip returns the longest round trip from the node behind c to another data centre, or 0 if there is none.
func RemoteRoundTrip(c Cluster) time.Duration {
	if node, ok := c.(interface{ RemoteRoundTrip() time.Duration }); ok {
		return node.RemoteRoundTrip()
	}
	return 0
}
