package shard

import (
	"context"
	"time"

	"vertebra/cluster/shard/pending"
)

// await blocks until the replica satisfies f, and returns the staleness bound. Under a lease it waits only for the index
// that need returns, and also returns the entries that were pending.
func (r *Replica) await(
	ctx context.Context, f Freshness, need func(pending.Snapshot) uint64,
) (age time.Duration, ahead pending.Snapshot, err error) {
	if !r.hasReached(f.Position) {
		// A position beyond the leader's visible index was not issued by this shard, and waiting for it could hang.
		if err := r.ReadBarrier(ctx); err != nil {
			return 0, ahead, err
		}
		if !r.hasReached(f.Position) {
			return 0, ahead, ErrBadPosition
		}
	}
	if age, ok := r.isRecent(f); ok {
		return age, ahead, nil
	}
	if ahead, valid := r.checkLease(); valid && r.awaitLogged(ctx, need(ahead)) {
		return 0, ahead, nil
	}
	return 0, ahead, r.barrierFor(ctx, f)
}

// hasReached reports whether the replica's part of a position is visible.
func (r *Replica) hasReached(p Position) bool {
	at := p.Of(r.ID)
	return at.Index == 0 || at.Index <= r.Visible.Load() && at.Generation <= r.State.Bounds().Generation
}

// isRecent reports whether f accepts the replica as it is, apart from its position, and returns the staleness bound.
func (r *Replica) isRecent(f Freshness) (time.Duration, bool) {
	switch f.Level {
	case Positioned:
		return AgeUnknown, true
	case Bounded:
		if age, known := r.Age(); known && age <= f.MaxAge {
			return age, true
		}
	}
	return 0, false
}

// barrierFor runs a read barrier. Later bounded reads can use that of a bounded read, also on the leader.
func (r *Replica) barrierFor(ctx context.Context, f Freshness) error {
	if f.Level != Bounded {
		return r.ReadBarrier(ctx)
	}
	asked := r.Clock.Base.Now()
	if err := r.ReadBarrier(ctx); err != nil {
		return err
	}
	r.MarkFresh(asked)
	return nil
}
