package requests

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/pending"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// Opening a view has these steps, of which this file has all but the third:
//
//  1. [Router.View] routes the subject to its shard, and follows a split or merge.
//  2. [Router.viewIn] uses the local replica if that needs no wait, and otherwise runs a [race] among the replicas.
//  3. [shard.Replica.Await] waits until that replica is fresh enough: by its age, its lease or a read barrier.
//  4. [LocalView] opens the state at the visible index.

// View opens a view of the subject's shard that is as fresh as wanted, on the local replica if possible and otherwise on
// the nearest. It returns ErrUnavailable if no leader is confirmed in time, and ErrStale if no replica is fresh enough.
//
// Under a lease, the view is current for every subject in the slot of the given one. If ctx has a [prefetch.Hint], it is
// current only for that subject, and fails to read another that has a pending write. [prefetch.Hint.OnlyKeys] narrows it
// further.
func (rt *Router) View(ctx context.Context, subject record.Subject, wanted base.Freshness) (*View, error) {
	routes := rt.Routes()
	s := routes.ShardOf(subject)
	f := freshness{Freshness: wanted}.onRoutes(routes)
	if f.hint = prefetch.From(ctx); f.hint != nil {
		f.scope = scopeConflicts
	}
	var moved time.Time
	for {
		view, err := rt.viewIn(ctx, s, subject, f, nil)
		if err == nil {
			view.subject, view.awaited = subject, f.onlyKeys()
		}
		if !errors.Is(err, base.ErrMoved) {
			return view, err
		}
		if s, err = s.Follow(ctx, subject, &moved); err != nil {
			return nil, err
		}
		f.Level = base.Linearizable
	}
}

// ViewIn is like View for a subject of the given shard. It returns ErrMoved instead of following a split or merge.
func (rt *Router) ViewIn(ctx context.Context, s *shard.Shard, subject record.Subject, f base.Freshness) (*View, error) {
	return rt.viewIn(ctx, s, subject, freshness{Freshness: f}, nil)
}

// viewIn opens a view that satisfies f. If request is not nil, a remote view prefetches its stored outcome.
func (rt *Router) viewIn(
	ctx context.Context, s *shard.Shard, subject record.Subject, f freshness, request *record.RequestID,
) (*View, error) {
	ctx, hop := s.StartSpan(ctx, spanView)
	v, err := rt.open(ctx, s, subject, f, request)
	hop.End(err)
	return v, err
}

func (rt *Router) open(
	ctx context.Context, s *shard.Shard, subject record.Subject, f freshness, request *record.RequestID,
) (v *View, err error) {
	err = base.ErrNoReplica
	if r := s.Serving(); r != nil {
		prompt := f
		prompt.patience = shard.WaitNever
		v, err = viewAs(ctx, r, prompt, subject)
		err = r.NoReplicaIfClosed(shard.AsNoReplica(err))
	}
	if errors.Is(err, base.ErrNoReplica) {
		v, err = rt.raceForView(ctx, s, subject, f, request)
	}
	if err == nil && v.Of != nil {
		rt.counts.here.Inc()
		rt.counts.views.Add(1)
	}
	return v, err
}

// raceForView opens a view on whichever replica is first.
func (rt *Router) raceForView(
	ctx context.Context, s *shard.Shard, subject record.Subject, f freshness, request *record.RequestID,
) (*View, error) {
	rc := race[*View]{
		router: rt, work: "view", keepLocal: f.Local, discard: (*View).Close,
		judge: func(r *shard.Replica) (bool, bool) { return true, r.IsLastResort(f.Freshness) },
		local: func(ctx context.Context, in []*shard.Replica) (*View, error) {
			v, err := viewAs(ctx, in[0], f, subject)
			return v, in[0].NoReplicaIfClosed(shard.AsNoReplica(err))
		},
		remote: func(call context.Context, server string, _ []*shard.Shard) (*View, error) {
			if f.Tables != nil {
				return viewConfirmedBy(call, s, server, f.Tables)
			}
			remote := &RemoteRead{ctx: ctx, router: rt, shard: s, server: server, subject: subject}
			return remote.open(call, f, request)
		},
	}
	v, _, err := rc.one(ctx, s)
	return v, err
}

// viewAs opens a local view once subject satisfies f.
func viewAs(ctx context.Context, r *shard.Replica, f freshness, subject record.Subject) (*View, error) {
	if r.State.Bounds().MergeTarget != 0 {
		return nil, base.ErrMoved
	}
	slot := subject.Slot()
	age, ahead, err := r.Await(ctx, f.Freshness, f.patience, func(ahead pending.Snapshot) uint64 {
		switch f.scope {
		case scopeConflicts:
			if keys := f.onlyKeys(); keys != nil {
				return ahead.ForKeys(subject, keys)
			}
			return ahead.ForSubject(subject)
		case scopeShard:
			return ahead.ForShard()
		}
		return ahead.ForSlot(slot)
	})
	if err != nil {
		return nil, err
	}
	v, err := LocalView(ctx, r)
	if err != nil {
		return nil, err
	}
	if shard.HasMoved(v.State().Bounds(), slot) {
		v.Close()
		return nil, base.ErrMoved
	}
	v.age = age
	v.ahead = ahead.Above(v.Place.Index)
	v.guarded = f.scope == scopeConflicts
	return v, nil
}

// LocalView opens a view of a replica at its visible index, however stale that is.
func LocalView(ctx context.Context, r *shard.Replica) (*View, error) {
	state, place, err := r.LazyView(ctx)
	if err != nil {
		return nil, err
	}
	return &View{Reading: state, Place: place, Of: r}, nil
}

// State returns the underlying storage view, or nil for a remote view.
func (v *View) State() *storage.View {
	state, _ := v.Reading.(*storage.View)
	return state
}
