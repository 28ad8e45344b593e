package requests

import (
	"context"
	"sync"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage/record"
)

// Span names.
const (
	spanView   = "cluster/view"
	spanSearch = "cluster/search"
	spanUpdate = "cluster/decide"
)

// Router serves a node's views, transactions and searches on the shards of its table. It is safe for concurrent use.
//
// A node has only one, because each has its own limit on concurrent searches.
type Router struct {
	*shard.Table
	searches candidates.Gate
	tallies  candidates.TallyCache
	counts   readCounts
}

// NewRouter returns the router for a node's table.
func NewRouter(table *shard.Table) *Router { return &Router{Table: table, counts: newReadCounts()} }

// Update runs a transaction on a subject. It calls rule with a view, replicates the mutation, and returns once that is
// visible on the leader. An error from rule is returned unchanged, after the view is confirmed as current.
//
// If request is not zero and an outcome was stored for it through Mutation.Request, the outcome is returned in Replay
// and nothing changes. If the outcome is unknown, such a transaction runs again, as does one with Mutation.Repeatable.
//
// ErrOverloaded, ErrUnavailable, ErrReadOnly, ErrContended, ErrClosed, record.ErrTooLarge and context errors mean that
// nothing changed. ErrOutcomeUnknown means that the mutation may have committed.
func (rt *Router) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule base.TxnFunc) (res base.TxnResult, err error) {
	readtrace.From(ctx).Note(readtrace.Wrote)
	s := rt.ShardOf(subject)
	ctx, hop := s.StartSpan(ctx, spanUpdate)
	defer func() { hop.End(err) }()
	return rt.UpdateIn(ctx, s, subject, request, rule)
}

// UpdateIn is like Update for a subject of the given shard. It starts no span.
func (rt *Router) UpdateIn(
	ctx context.Context, s *shard.Shard, subject record.Subject, request record.RequestID, rule base.TxnFunc,
) (base.TxnResult, error) {
	return (&Txn{Router: rt, Shard: s, Subject: subject, Request: request, Rule: rule}).Run(ctx)
}

// UpdateAll runs a batch of transactions in no particular order, each with the semantics of [Router.Update].
// Transactions on the same shard share the view, the message to the leader and the wait for the log.
func (rt *Router) UpdateAll(ctx context.Context, txns []base.BatchTxn) []base.BatchResult {
	readtrace.From(ctx).Note(readtrace.Wrote)
	all := make([]Txn, len(txns))
	var first *shard.Shard
	shards := map[*shard.Shard][]*Txn{}
	for i, txn := range txns {
		s := rt.ShardOf(txn.Subject)
		if first == nil {
			first = s
		}
		all[i] = Txn{Router: rt, Shard: s, Subject: txn.Subject, Request: txn.Request, Rule: txn.Rule}
		shards[s] = append(shards[s], &all[i])
	}
	var others sync.WaitGroup
	for s, batch := range shards {
		if s != first {
			others.Go(func() {
				defer background.Working(ctx).Done()
				updateAll(ctx, s, batch)
			})
		}
	}
	if first != nil {
		updateAll(ctx, first, shards[first])
	}
	defer background.Waiting(ctx).Done()
	others.Wait()
	results := make([]base.BatchResult, len(all))
	for i := range all {
		results[i] = base.BatchResult{TxnResult: all[i].res, Err: all[i].err}
	}
	return results
}
