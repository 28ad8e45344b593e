package offline

import (
	"context"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage/record"
)

// memoryCluster presents a state as a fully upgraded cluster with one shard and no nodes. It is also its own view.
// Unlike a real cluster, it is not safe for concurrent use.
type memoryCluster struct{ *state }

// View implements backend.Cluster.
func (c memoryCluster) View(context.Context, record.Subject, base.Freshness) (backend.View, error) {
	return c, nil
}

// Update implements backend.Cluster.
func (c memoryCluster) Update(
	_ context.Context, _ record.Subject, _ record.RequestID, rule func(record.Reader) (record.Mutation, error),
) (backend.Commit, error) {
	return backend.Commit{}, c.run(rule)
}

func (c memoryCluster) run(rule func(record.Reader) (record.Mutation, error)) error {
	m, err := rule(c)
	if err != nil || m.IsZero() {
		return err
	}
	return c.apply(m)
}

// UpdateAll implements backend.Cluster.
func (c memoryCluster) UpdateAll(_ context.Context, txns []backend.Transaction) []backend.TransactionResult {
	results := make([]backend.TransactionResult, len(txns))
	for i := range txns {
		results[i].Err = c.run(txns[i].Rule)
	}
	return results
}

// Search implements backend.Cluster, for the queries of duplicate checks. Those without a sieve look for near matches,
// which may be outside the engine, and find none: the caller pairs them, and passes them to Engine.AddDuplicates.
func (c memoryCluster) Search(_ context.Context, q *index.Query, _ base.Freshness) (backend.SearchResult, error) {
	if q.Sieve == nil {
		return backend.SearchResult{}, nil
	}
	matches := c.search(q)
	view := func(context.Context, record.Subject) (backend.View, error) { return c, nil }
	return backend.SearchResult{Matches: matches, TooMany: len(matches) > q.Limit, View: view}, nil
}

// Defer implements backend.Cluster. It runs the task before it returns.
func (memoryCluster) Defer(task func(context.Context)) { task(context.Background()) }

// Now implements backend.Cluster.
func (c memoryCluster) Now() time.Time { return c.now }

// ControlRecords implements backend.Cluster.
func (memoryCluster) ControlRecords(context.Context, record.Table) ([]record.Record, error) {
	return nil, nil
}

// Backfilled implements backend.Cluster.
func (memoryCluster) Backfilled(context.Context, string) (bool, error) { return true, nil }

// Snapshots implements backend.Cluster.
func (memoryCluster) Snapshots() service.Snapshots { return nil }

// Outbox implements backend.Cluster.
func (memoryCluster) Outbox() backend.Outbox { return nil }

// Scheduler implements backend.Cluster.
func (memoryCluster) Scheduler() *background.Scheduler { return nil }

// MarkPauses implements backend.Cluster.
func (memoryCluster) MarkPauses() base.PauseMark { return base.PauseMark{} }

// PausedSince implements backend.Cluster.
func (memoryCluster) PausedSince(context.Context, base.PauseMark) bool { return false }

// Supports implements backend.Topology.
func (memoryCluster) Supports(int) bool { return true }

func (memoryCluster) IsCopy() bool { return false }

func (memoryCluster) EndCopy(context.Context) error { return nil }

// Members implements backend.Topology.
func (memoryCluster) Members() []backend.Member { return []backend.Member{} }

// RemoteRoundTrip implements backend.Topology.
func (memoryCluster) RemoteRoundTrip() time.Duration { return 0 }

// Shard implements backend.Topology.
func (memoryCluster) Shard(record.Subject) base.ShardID { return 1 }

// FirstShard implements backend.Topology.
func (memoryCluster) FirstShard(record.Subject) base.ShardID { return 1 }

// ShardCounts implements backend.Topology.
func (memoryCluster) ShardCounts() (first, now int) { return 1, 1 }

// SameShard implements backend.Topology.
func (memoryCluster) SameShard(_, _ record.Subject) bool { return true }

// Leaders implements backend.Topology.
func (memoryCluster) Leaders() []base.LeaderRange { return nil }

// Covers implements backend.View.
func (memoryCluster) Covers(record.Subject) bool { return true }

// Position implements backend.View.
func (memoryCluster) Position() base.Position { return base.Position{} }

// Age implements backend.View.
func (memoryCluster) Age() time.Duration { return 0 }

// Close implements backend.View.
func (memoryCluster) Close() {}
