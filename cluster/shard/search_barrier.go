package shard

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/background"
)

// awaitAll waits until all replicas satisfy f and returns the greatest age. It waits concurrently, so the cost is one
// round trip to the farthest leader.
func awaitAll(ctx context.Context, in []*Replica, f Freshness) (oldest time.Duration, err error) {
	ages := make([]time.Duration, len(in))
	var waiting errgroup.Group
	var unconfirmed []*Replica
	for i, r := range in {
		switch {
		case len(in) == 1 || r.isFresh(f): // no goroutine needed
			if ages[i], err = r.await(ctx, f, wholeShard); err != nil {
				_ = waiting.Wait() // the first error is enough
				return 0, r.NoReplicaIfClosed(err)
			}
		case r.needsBarrier(f):
			unconfirmed = append(unconfirmed, r)
		default:
			waiting.Go(func() (err error) {
				ages[i], err = r.await(ctx, f, wholeShard)
				return r.NoReplicaIfClosed(err)
			})
		}
	}
	if len(unconfirmed) > 0 {
		err = readBarrierAll(ctx, unconfirmed)
	}
	if failed := waiting.Wait(); err != nil || failed != nil {
		return 0, cmp.Or(err, failed)
	}
	for _, age := range ages {
		oldest = older(oldest, age)
	}
	return oldest, background.Yield(ctx) // jobs that shared a barrier must not all search at once
}

// needsBarrier reports whether a read barrier is all that f requires of a replica, and no lease can replace it. If so,
// it counts the read towards the demand for a lease.
func (r *Replica) needsBarrier(f Freshness) bool {
	at := f.Position.Of(r.ID)
	if f.Level != Linearizable || at.Index > r.Visible.Load() || at.Generation > r.State.Bounds().Generation {
		return false
	}
	if !r.lease.isTaken(r.Host) {
		return true
	}
	now := r.Clock.Base.Now()
	if r.lease.held.Load().ValidAt(now) {
		return false
	}
	r.lease.countRead(r.Host, now)
	return true
}

// readBarrierAll is like [Replica.ReadBarrier] on each replica. They share a groupBarrier, and only those that it
// cannot finish get a goroutine.
func readBarrierAll(ctx context.Context, in []*Replica) (err error) {
	h := in[0].Host
	ctx, hop := h.startSpan(ctx, spanConfirm)
	defer func() { hop.End(err) }()
	ctx, cancel := context.WithTimeout(ctx, ConfirmTimeout)
	defer cancel()
	var waiting errgroup.Group
	defer background.Waiting(ctx).Done()
	h.confirmAll(ctx, in, func(r *Replica, result barrierResult) {
		switch {
		case result.behind != nil:
			waiting.Go(func() error { return r.NoReplicaIfClosed(r.reach(ctx, *result.behind)) })
		case !result.confirmed:
			waiting.Go(func() error { return r.NoReplicaIfClosed(r.ReadBarrier(ctx)) })
		}
	})
	return waiting.Wait()
}
