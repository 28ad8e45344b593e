package shard

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage/record"
)

// Table routes reads, searches and transactions to the shards of a cluster.
type Table struct {
	Host   *Host
	routes atomic.Pointer[routes]
	// learning is held while the routes are replaced.
	learning sync.Mutex
	watchers []chan struct{}
	tallies  candidates.TallyCache
}

// NewTable returns a table without routes. [Table.InitRoutes] adds them once the number of shards is known.
func NewTable(h *Host) *Table { return &Table{Host: h} }

// localVisible returns a shard's local visible index, or 0 unless a local replica has caught up.
func (t *Table) localVisible(id ShardID) uint64 {
	if r := t.ShardByID(id).Local(); r != nil && r.CaughtUp() {
		return r.Visible.Load()
	}
	return 0
}

// ShardOf returns the shard that owns a subject according to the current routes.
func (t *Table) ShardOf(subject record.Subject) *Shard { return t.routes.Load().shardOf(subject) }

// Update runs a transaction on a subject. It calls rule with a view, replicates the mutation, and returns once that is
// visible on the leader. An error from rule is returned unchanged, after the view is confirmed as current.
//
// If request is not zero and an outcome was stored for it through Mutation.Request, the outcome is returned in Replay
// and nothing changes. If the outcome is unknown, such a transaction runs again, as does one with Mutation.Repeatable.
//
// ErrOverloaded, ErrUnavailable, ErrReadOnly, ErrContended, ErrClosed, record.ErrTooLarge and context errors mean that
// nothing changed. ErrOutcomeUnknown means that the mutation may have committed.
func (t *Table) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule TxnFunc) (res TxnResult, err error) {
	readtrace.From(ctx).Note(readtrace.Wrote)
	s := t.ShardOf(subject)
	ctx, hop := s.StartSpan(ctx, spanUpdate)
	defer func() { hop.End(err) }()
	return s.Update(ctx, subject, request, rule)
}

// UpdateAll runs a batch of transactions in no particular order, each with the semantics of [Table.Update].
// Transactions on the same shard share the view, the message to the leader and the wait for the log.
func (t *Table) UpdateAll(ctx context.Context, txns []BatchTxn) []BatchResult {
	readtrace.From(ctx).Note(readtrace.Wrote)
	all := make([]Txn, len(txns))
	var first *Shard
	shards := map[*Shard][]*Txn{}
	for i, txn := range txns {
		s := t.ShardOf(txn.Subject)
		if first == nil {
			first = s
		}
		all[i] = Txn{Shard: s, Subject: txn.Subject, Request: txn.Request, Rule: txn.Rule}
		shards[s] = append(shards[s], &all[i])
	}
	var others sync.WaitGroup
	for s, batch := range shards {
		if s != first {
			others.Go(func() {
				defer background.Working(ctx).Done()
				s.updateAll(ctx, batch)
			})
		}
	}
	if first != nil {
		first.updateAll(ctx, shards[first])
	}
	defer background.Waiting(ctx).Done()
	others.Wait()
	results := make([]BatchResult, len(all))
	for i := range all {
		results[i] = BatchResult{all[i].res, all[i].err}
	}
	return results
}

// AwaitControl blocks until all previously acknowledged control group writes are visible locally.
func (t *Table) AwaitControl(ctx context.Context) error {
	control := t.ShardByID(0).Local()
	if control == nil || control.Group() == nil {
		return Retry(ErrUnavailable, 50*time.Millisecond)
	}
	return control.ReadBarrier(ctx)
}

// ForEachShard calls visit for all shards concurrently and reports whether any call returned true. It starts over if a shard is
// absorbed during the calls.
func (t *Table) ForEachShard(visit func(*Shard) (bool, error)) (any bool, err error) {
	shards := t.Shards()
	yes, errs := make([]bool, len(shards)), make([]error, len(shards))
	var wg sync.WaitGroup
	for i, s := range shards {
		wg.Go(func() { yes[i], errs[i] = visit(s) })
	}
	wg.Wait()
	if slices.ContainsFunc(shards, (*Shard).IsRetired) {
		any, err = t.ForEachShard(visit)
		return any || slices.Contains(yes, true), err
	}
	return slices.Contains(yes, true), errors.Join(errs...)
}
