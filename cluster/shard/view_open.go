package shard

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/pending"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// Opening a view has these steps, which this file has in order:
//
//  1. [Table.View] routes the subject to its shard, and follows a split or merge.
//  2. [Shard.View] uses the local replica if that needs no wait, and otherwise runs a [race] among the replicas.
//  3. [Replica.await] waits until that replica is fresh enough: by its age, its lease or a read barrier.
//  4. [Replica.View] opens the state at the visible index.

// View opens a view of the subject's shard that satisfies f, on the local replica if possible and otherwise on the
// nearest. It returns ErrUnavailable if no leader is confirmed in time, and ErrStale if no replica is fresh enough.
//
// Under a lease, the view is current for every subject in the slot of the given one. If ctx has a [prefetch.Hint], it is
// current only for that subject, and fails to read another that has a pending write.
func (t *Table) View(ctx context.Context, subject record.Subject, f Freshness) (*View, error) {
	routes := t.routes.Load()
	s := routes.shardOf(subject)
	f = routes.fresh(f)
	if prefetch.From(ctx) != nil {
		f.scope = scopeConflicts
	}
	var moved time.Time
	for {
		view, err := s.View(ctx, subject, f, nil)
		if !errors.Is(err, ErrMoved) {
			return view, err
		}
		if s, err = s.follow(ctx, subject, &moved); err != nil {
			return nil, err
		}
		f.Level = Linearizable
	}
}

// View opens a view that satisfies f. If request is not nil, a remote view prefetches its stored outcome.
func (s *Shard) View(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (*View, error) {
	ctx, hop := s.StartSpan(ctx, SpanView)
	v, err := s.open(ctx, subject, f, request)
	hop.End(err)
	return v, err
}

func (s *Shard) open(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (v *View, err error) {
	err = ErrNoReplica
	if r := s.Serving(); r != nil {
		prompt := f
		prompt.patience = waitNever
		v, err = r.viewAs(ctx, prompt, subject)
		err = r.NoReplicaIfClosed(AsNoReplica(err))
	}
	if errors.Is(err, ErrNoReplica) {
		v, err = s.raceForView(ctx, subject, f, request)
	}
	if err == nil && v.Of != nil {
		s.Host.Counts.here.Inc()
		s.Host.Counts.views.Add(1)
	}
	return v, err
}

// raceForView opens a view on whichever replica is first.
func (s *Shard) raceForView(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (*View, error) {
	rc := race[*View]{
		work: "view", keepLocal: f.Local, discard: (*View).Close,
		judge: func(r *Replica) (bool, bool) { return true, r.isLastResort(f) },
		local: func(ctx context.Context, in []*Replica) (*View, error) {
			v, err := in[0].viewAs(ctx, f, subject)
			return v, in[0].NoReplicaIfClosed(AsNoReplica(err))
		},
		remote: func(call context.Context, server string, _ []*Shard) (*View, error) {
			if f.Tables != nil {
				return s.viewConfirmedBy(call, server, f.Tables)
			}
			return (&RemoteRead{ctx: ctx, shard: s, server: server, subject: subject}).open(call, f, request)
		},
	}
	v, _, err := rc.one(ctx, s)
	return v, err
}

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
		return ErrNoReplica
	}
	return err
}

// viewAs opens a local view once subject satisfies f.
func (r *Replica) viewAs(ctx context.Context, f Freshness, subject record.Subject) (*View, error) {
	if r.State.Bounds().MergeTarget != 0 {
		return nil, ErrMoved
	}
	slot := subject.Slot()
	age, ahead, err := r.await(ctx, f, func(ahead pending.Snapshot) uint64 {
		switch f.scope {
		case scopeConflicts:
			return ahead.ForSubject(subject)
		case scopeShard:
			return ahead.ForShard()
		}
		return ahead.ForSlot(slot)
	})
	if err != nil {
		return nil, err
	}
	v, err := r.View(ctx)
	if err != nil {
		return nil, err
	}
	if hasMoved(v.State().Bounds(), slot) {
		v.Close()
		return nil, ErrMoved
	}
	v.age = age
	v.ahead = ahead.Above(v.Place.Index)
	v.guarded = f.scope == scopeConflicts
	return v, nil
}

// hasMoved reports whether a replica cannot serve a slot, because a split removed it, the shard is frozen, or the merge
// that adds it is not yet applied.
func hasMoved(b *storage.Bounds, slot record.Slot) bool { return b.MergeTarget != 0 || !b.Owns(slot) }

// await blocks until the replica satisfies f, and returns the staleness bound. Under a lease it waits only for the index
// that need returns, and also returns the entries that were pending.
func (r *Replica) await(
	ctx context.Context, f Freshness, need func(pending.Snapshot) uint64,
) (age time.Duration, ahead pending.Snapshot, err error) {
	if !r.hasReached(f.Position) {
		// A position beyond the leader's visible index was not issued by this shard, and waiting for it could hang.
		if err := r.barrierFor(ctx, f); err != nil {
			return 0, ahead, err
		}
		if !r.hasReached(f.Position) {
			return 0, ahead, ErrBadPosition
		}
	}
	var on reliance
	age, recent := r.isRecent(f, &on)
	leased := false
	if !recent {
		ahead, leased = r.Lease.check(&on)
	}
	hostAge, holds := r.Host.pauses.confirm(on, f.MaxAge)
	if holds && recent {
		return older(age, hostAge), ahead, nil
	}
	if holds && leased && r.Lease.awaitLogged(ctx, f, need(ahead)) {
		return 0, ahead, nil
	}
	return 0, pending.Snapshot{}, r.barrierFor(ctx, f)
}

// barrierFor runs a read barrier, if the read may wait for one.
func (r *Replica) barrierFor(ctx context.Context, f Freshness) error {
	if !r.mayWait(f) {
		return ErrNoReplica
	}
	return r.ReadBarrier(ctx)
}

// hasReached reports whether the replica's part of a position is visible.
func (r *Replica) hasReached(p Position) bool {
	at := p.Of(r.ID)
	return at.Index == 0 || at.Index <= r.Visible.Load() && at.Generation <= r.State.Bounds().Generation
}

// isRecent reports whether f accepts the replica as it is, apart from its position, and returns the staleness bound. It
// uses the node's own clocks, and adds the replica's age to what a read relies on.
func (r *Replica) isRecent(f Freshness, on *reliance) (time.Duration, bool) {
	if f.Level == Positioned {
		return AgeUnknown, true
	}
	at := r.asFollower.freshAt.Load()
	if f.Level != Bounded || at == nil {
		return 0, false
	}
	age := lease.Elapsed(*at, lease.Instant{Own: r.Clock.Base.Now()})
	if age > f.MaxAge {
		return 0, false
	}
	if f.OwnClock {
		return age, true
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

// View is like StateView but optimised for reading a few records.
func (r *Replica) View(ctx context.Context) (*View, error) {
	v, place, err := r.openVisible(ctx, r.State.LazyView)
	if err != nil {
		return nil, err
	}
	if Asserts {
		Assert(place.Index <= r.Visible.Load(), "no view is above the visible index")
	}
	return &View{Reading: v, Place: place, Of: r}, nil
}

// StateView opens the state at the visible index.
func (r *Replica) StateView(ctx context.Context) (*storage.View, LogPosition, error) {
	return r.openVisible(ctx, r.State.View)
}

// openVisible opens the state at the visible index. If a collection, wipe, split or merge has been applied but is not yet
// visible, that index may be unreadable, so it waits for the index to advance.
func (r *Replica) openVisible(ctx context.Context, open func(at uint64) (*storage.View, error)) (*storage.View, LogPosition, error) {
	for {
		at := r.Visible.Load()
		v, err := open(at)
		if err == nil {
			b := v.Bounds()
			if at >= b.Since {
				v.SetReadTimer(readtrace.From(ctx))
				return v, LogPosition{r.ID, b.Generation, at}, nil
			}
			v.Close()
			bounded, cancel := context.WithTimeout(ctx, ConfirmTimeout)
			err := r.awaitVisible(bounded, b.Since, readtrace.Resharding)
			cancel()
			if err != nil {
				return nil, LogPosition{}, Retry(ErrUnavailable, time.Second)
			}
			continue
		}
		if errors.Is(err, storage.ErrDropped) && r.State.Bounds().MergeTarget != 0 {
			return nil, LogPosition{}, ErrMoved
		}
		if errors.Is(err, storage.ErrClosed) {
			return nil, LogPosition{}, ErrClosed
		}
		if !errors.Is(err, record.ErrCollected) {
			return nil, LogPosition{}, err
		}
		r.noteCentres(ctx, readtrace.Conflict, "") // the collection may not be visible anywhere yet
		if err := r.awaitVisible(ctx, r.State.Floor(), readtrace.CatchUp); err != nil {
			return nil, LogPosition{}, Retry(ErrUnavailable, time.Second)
		}
	}
}

// State returns the underlying storage view, or nil for a remote view.
func (v *View) State() *storage.View {
	state, _ := v.Reading.(*storage.View)
	return state
}
