package shard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/shard/pending"
	"vertebra/cluster/shard/readtrace"
)

// AwaitAll waits until all replicas satisfy f and returns the greatest age. It waits concurrently, so the cost is one
// round trip to the farthest leader.
//
// A replica with a lease waits only for the index that need returns. ahead has the entries that were pending at each
// replica, and is empty if there were none.
func AwaitAll(
	ctx context.Context, in []*Replica, f base.Freshness, patience Patience, need func(pending.Snapshot) uint64,
) (oldest time.Duration, ahead []pending.Snapshot, err error) {
	var waiting errgroup.Group
	var unconfirmed []*Replica
	var on reliance
	ages := make([]time.Duration, len(in))
	for i, r := range in {
		if !r.hasReached(f.Position) {
			waiting.Go(func() (err error) {
				ages[i], _, err = r.Await(ctx, f, patience, pending.Snapshot.ForShard)
				return r.NoReplicaIfClosed(err)
			})
			continue
		}
		var recent bool
		if ages[i], recent = r.isRecent(f, &on); recent {
			continue
		}
		entries, leased := r.Lease.check(&on)
		if !leased && !r.mayWait(patience) {
			_ = waiting.Wait()
			return 0, nil, base.ErrNoReplica
		}
		if !leased {
			unconfirmed = append(unconfirmed, r)
			continue
		}
		if !entries.IsEmpty() {
			if ahead == nil {
				ahead = make([]pending.Snapshot, len(in))
			}
			ahead[i] = entries
		}
		awaitLeased(ctx, r, patience, need(entries), &waiting)
	}
	if len(in) > 0 {
		var holds bool
		oldest, holds = in[0].Host.pauses.confirm(ctx, on, f.MaxAge)
		if !holds { // the machine was paused, which affects all its replicas
			unconfirmed = in
		}
		if !holds && slices.ContainsFunc(in, func(r *Replica) bool { return !r.mayWait(patience) }) {
			_ = waiting.Wait()
			return 0, nil, base.ErrNoReplica
		}
	}
	err = confirmEach(ctx, unconfirmed)
	if failed := waiting.Wait(); err != nil || failed != nil {
		return 0, nil, cmp.Or(err, failed)
	}
	for _, age := range ages {
		oldest = base.Older(oldest, age)
	}
	return oldest, ahead, background.Yield(ctx) // jobs that shared a barrier must not all search at once
}

// awaitLeased waits for an entry in the log of a leased replica, in a goroutine of waiting unless it is visible.
func awaitLeased(ctx context.Context, r *Replica, patience Patience, index uint64, waiting *errgroup.Group) {
	if r.Visible.Load() >= index {
		r.Host.Counts.leased.Inc()
		return
	}
	waiting.Go(func() error {
		if r.Lease.awaitLogged(ctx, patience, index) {
			return nil
		}
		return r.NoReplicaIfClosed(r.barrierFor(ctx, patience))
	})
}

// confirmEach runs the read barriers of the replicas without a lease.
func confirmEach(ctx context.Context, replicas []*Replica) error {
	var shared []*Replica
	for _, r := range replicas {
		switch g := r.Group(); {
		case len(replicas) == 1 || g != nil && g.Leadership.IsSoleVoter() && g.Leadership.Established():
			if err := r.ReadBarrier(ctx); err != nil {
				return r.NoReplicaIfClosed(err)
			}
		default:
			shared = append(shared, r)
		}
	}
	if len(shared) == 0 {
		return nil
	}
	return readBarrierAll(ctx, shared)
}

// readBarrierAll is like [Replica.ReadBarrier] on each replica. They share a barrier, and only those that it
// cannot finish get a goroutine.
func readBarrierAll(ctx context.Context, in []*Replica) (err error) {
	h := in[0].Host
	ctx, hop := h.StartSpan(ctx, spanConfirm)
	defer func() { hop.End(err) }()
	ctx, cancel := context.WithTimeout(ctx, ConfirmTimeout)
	defer cancel()
	var waiting errgroup.Group
	wait := beginWait(ctx, nil, readtrace.Confirmation, "")
	leaders, failed := make([]string, len(in)), false
	for i, r := range in {
		if g := r.Group(); g != nil {
			leaders[i], _ = g.Leader()
			r.noteCentres(ctx, readtrace.Confirmation, leaders[i])
		}
	}
	h.confirmAll(ctx, in, func(r *Replica, at readIndex, err error) {
		switch {
		case err != nil:
			failed = true
			waiting.Go(func() error { return r.NoReplicaIfClosed(r.ReadBarrier(ctx)) })
		case !at.tryReach():
			waiting.Go(func() error { return r.NoReplicaIfClosed(at.reach(ctx)) })
		}
	})
	err = waiting.Wait()
	for i, r := range in {
		if failed && !r.Shard.Follows(leaders[i]) { // the barrier alone cannot tell a lost leader from a distant one
			wait.server = leaders[i]
			wait.trace.Reassign(readtrace.Election, readtrace.All) // end does not if a race has cancelled this call
			wait.end(base.ErrNotLeader)
			return err
		}
	}
	wait.end(nil)
	return err
}
