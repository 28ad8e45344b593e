package shard

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/pending"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Serving returns the local replica if it can serve reads, and nil otherwise.
func (s *Shard) Serving() *Replica {
	r := s.local.Load()
	if r == nil || r.Group() == nil || r.behind() {
		return nil
	}
	return r
}

// behind reports whether reads should go to another replica.
func (r *Replica) behind() bool {
	if r.link.Load() != nil && r.IsStuck() {
		return true
	}
	return !r.CaughtUp()
}

// NoReplicaIfClosed converts err to ErrNoReplica if the replica has closed while the node is still running, so that the caller tries
// another replica.
func (r *Replica) NoReplicaIfClosed(err error) error {
	if err != nil && r.Ctx.Err() != nil && r.Host.Background.Ctx.Err() == nil {
		return base.ErrNoReplica
	}
	return err
}

// AsNoReplica converts the errors of a dropped or stuck replica to ErrNoReplica, so that the caller tries another replica.
func AsNoReplica(err error) error {
	if errors.Is(err, storage.ErrDropped) || errors.Is(err, errStuck) {
		return base.ErrNoReplica
	}
	return err
}

// HasMoved reports whether a replica cannot serve a slot, because a split removed it, the shard is frozen, or the merge
// that adds it is not yet applied.
func HasMoved(b *storage.Bounds, slot record.Slot) bool { return b.MergeTarget != 0 || !b.Owns(slot) }

// Await blocks until the replica satisfies f, and returns the staleness bound. Under a lease it waits only for the index
// that need returns, and also returns the entries that were pending.
func (r *Replica) Await(
	ctx context.Context, f base.Freshness, patience Patience, need func(pending.Snapshot) uint64,
) (age time.Duration, ahead pending.Snapshot, err error) {
	if !r.hasReached(f.Position) {
		// A position beyond the leader's visible index was not issued by this shard, and waiting for it could hang.
		if err := r.barrierFor(ctx, patience); err != nil {
			return 0, ahead, err
		}
		if !r.hasReached(f.Position) {
			return 0, ahead, base.ErrBadPosition
		}
	}
	var on reliance
	age, recent := r.isRecent(f, &on)
	leased := false
	if !recent {
		ahead, leased = r.Lease.check(&on)
	}
	outsideAge, holds := r.Host.pauses.confirm(ctx, on, f.MaxAge)
	if holds && recent {
		return base.Older(age, outsideAge), ahead, nil
	}
	if holds && leased && r.Lease.awaitLogged(ctx, patience, need(ahead)) {
		return 0, ahead, nil
	}
	return 0, pending.Snapshot{}, r.barrierFor(ctx, patience)
}

// barrierFor runs a read barrier, if the read may wait for one.
func (r *Replica) barrierFor(ctx context.Context, patience Patience) error {
	if !r.mayWait(patience) {
		return base.ErrNoReplica
	}
	return r.ReadBarrier(ctx)
}

// hasReached reports whether the replica's part of a position is visible.
func (r *Replica) hasReached(p base.Position) bool {
	at := p.Of(r.ID)
	return at.Index == 0 || at.Index <= r.Visible.Load() && at.Generation <= r.State.Bounds().Generation
}

// isRecent reports whether f accepts the replica as it is, apart from its position, and returns the staleness bound. It
// uses the node's own clocks, and adds the replica's age to what a read relies on.
func (r *Replica) isRecent(f base.Freshness, on *reliance) (time.Duration, bool) {
	if f.Level == base.Positioned {
		return base.AgeUnknown, true
	}
	at := r.asFollower.freshAt.Load()
	if f.Level != base.Bounded || at == nil {
		return 0, false
	}
	age := lease.Elapsed(*at, lease.Instant{Own: r.Clock.Base.Now()})
	if age > f.MaxAge {
		return 0, false
	}
	if f.OwnClock {
		age = max(age, r.Host.pauses.watch.ageAtPause(*at))
		return age, age <= f.MaxAge
	}
	if !r.Host.pauses.covers(r) {
		return 0, false
	}
	on.age = lease.Earlier(on.age, at)
	return age, true
}

// Age returns how long ago the replica was known to be current, by the node's own clocks. It is unknown until the first
// successful poll.
func (r *Replica) Age() (age time.Duration, known bool) {
	at := r.asFollower.freshAt.Load()
	if at == nil {
		return 0, false
	}
	return lease.Elapsed(*at, lease.Instant{Own: r.Clock.Base.Now()}), true
}

// LazyView is like StateView but optimised for reading a few records.
func (r *Replica) LazyView(ctx context.Context) (*storage.View, base.LogPosition, error) {
	v, place, err := r.OpenVisible(ctx, r.State.LazyView)
	if Asserts && err == nil {
		Assert(place.Index <= r.Visible.Load(), "no view is above the visible index")
	}
	return v, place, err
}

// FirstView is like LazyView, for a transaction's first attempt. The returned function confirms afterwards that the state
// was current.
func (r *Replica) FirstView(ctx context.Context) (*storage.View, base.LogPosition, func(context.Context) bool, error) {
	tenure := tenureOf(r)
	state, place, err := r.LazyView(ctx)
	// A view below the marker may lack writes that the previous leader acknowledged, and one below the released index
	// writes that another member shows.
	leading := err == nil && tenure.IsCurrent(place.Index)
	return state, place, func(ctx context.Context) bool {
		if !leading {
			return false
		}
		// If this node still leads the same term, no other node has led since the view was opened. Confirming a later
		// term would not show that.
		now, err := r.ConfirmLeadership(ctx)
		return err == nil && now == tenure.Term
	}, err
}

// StateView opens the state at the visible index.
func (r *Replica) StateView(ctx context.Context) (*storage.View, base.LogPosition, error) {
	return r.OpenVisible(ctx, r.State.View)
}

// OpenVisible opens the state at the visible index. If a collection, wipe, split or merge has been applied but is not yet
// visible, that index may be unreadable, so it waits for the index to advance.
func (r *Replica) OpenVisible(ctx context.Context, open func(at uint64) (*storage.View, error)) (*storage.View, base.LogPosition, error) {
	for {
		at := r.Visible.Load()
		v, err := open(at)
		if err == nil {
			b := v.Bounds()
			if at >= b.Since {
				v.SetReadTimer(readtrace.From(ctx))
				return v, base.LogPosition{Shard: r.ID, Generation: b.Generation, Index: at}, nil
			}
			v.Close()
			bounded, cancel := context.WithTimeout(ctx, ConfirmTimeout)
			err := r.awaitVisible(bounded, b.Since, readtrace.Resharding)
			cancel()
			if err != nil {
				return nil, base.LogPosition{}, base.Retry(base.ErrUnavailable, time.Second)
			}
			continue
		}
		if errors.Is(err, storage.ErrDropped) && r.State.Bounds().MergeTarget != 0 {
			return nil, base.LogPosition{}, base.ErrMoved
		}
		if errors.Is(err, storage.ErrClosed) {
			return nil, base.LogPosition{}, base.ErrClosed
		}
		if !errors.Is(err, record.ErrCollected) {
			return nil, base.LogPosition{}, err
		}
		r.noteCentres(ctx, readtrace.Conflict, "") // the collection may not be visible anywhere yet
		if err := r.awaitVisible(ctx, r.State.Floor(), readtrace.CatchUp); err != nil {
			return nil, base.LogPosition{}, base.Retry(base.ErrUnavailable, time.Second)
		}
	}
}
