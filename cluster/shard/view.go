package shard

import (
	"context"
	"errors"
	"iter"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// StateReader reads a local or remote replica at a fixed position.
type StateReader interface {
	Get(record.Key) (record.Record, bool, error)
	ScanFrom(record.Subject, record.Table, string) iter.Seq2[record.Record, error]
	History(record.Key) iter.Seq2[record.Record, error]
	Outcome(record.Subject, record.RequestID) (record.Outcome, uint64, bool, error)
	Close()
}

// View is a consistent snapshot of one shard. It retains the versions that it needs, so it must be closed. It is not
// safe for concurrent use.
type View struct {
	Reading StateReader
	Place   LogPosition
	age     time.Duration
	// Of is the local replica, or nil for a remote view. slot is the slot for which the view was opened.
	Of   *Replica
	slot record.Slot
	// shares allows mutations to refer to an unchanged search record instead of repeating it.
	shares bool
	// late is set when a read finds that the replica was dropped or the position collected.
	late bool
}

// Get returns a record and whether it exists.
func (v *View) Get(key record.Key) (record.Record, bool, error) {
	r, found, err := v.Reading.Get(key)
	if v.shares {
		r.SameDocument = r.Index
	}
	return r, found, v.readError(err)
}

// readError translates a read error. The state is opened lazily ([storage.Shard.LazyView]), so the replica can be dropped
// or replaced before the first read. That is reported as a retryable error.
func (v *View) readError(err error) error {
	if errors.Is(err, storage.ErrDropped) || errors.Is(err, storage.ErrCollected) {
		v.late = true
		return Retry(ErrUnavailable, time.Second)
	}
	return err
}

// Scan yields a subject's records of a table in the order of their keys.
func (v *View) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.ScanFrom(subject, table, "")
}

// ScanFrom is like Scan but starts at the first record whose Rest is at or after from.
func (v *View) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for found, err := range v.Reading.ScanFrom(subject, table, from) {
			if !yield(found, v.readError(err)) {
				return
			}
		}
	}
}

// ControlRecords returns all records in a table of the control group. v must be a view of that group, which every node
// replicates.
func (v *View) ControlRecords(table record.Table) (all []record.Record, err error) {
	state := v.State()
	if state == nil { // the local replica is not serving yet
		return nil, Retry(ErrUnavailable, time.Second)
	}
	for found, err := range state.Records(table, record.ControlSlot, record.ControlSlot) {
		if err != nil {
			return nil, v.readError(err)
		}
		all = append(all, found)
	}
	return all, nil
}

// History yields the retained versions of a record, newest first.
func (v *View) History(key record.Key) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		last := uint64(0)
		for found, err := range v.Reading.History(key) {
			if err == nil && found.Version == last && last != 0 {
				continue // a duplicate left by reindexing, not yet collected
			}
			last = found.Version
			if !yield(found, v.readError(err)) {
				return
			}
		}
	}
}

// Covers reports whether v is local and as fresh for subject as for the subject that it was opened for. If so, it can
// also serve a read of subject that was requested before v was opened.
func (v *View) Covers(subject record.Subject) bool {
	slot := subject.Slot()
	switch {
	case v.Of == nil || !v.Holds(subject):
		return false
	case slot == v.slot || v.Of.lease.held.Load() == nil: // without a lease, the barrier covered the whole shard
		return true
	}
	return v.Of.lease.touched.Newest(slot) <= v.Place.Index
}

// Holds reports whether the view owns the subject's slot. It returns true for a remote view, where the remote node
// checks.
func (v *View) Holds(subject record.Subject) bool {
	state := v.State()
	return state == nil || !hasMoved(state.Bounds(), subject.Slot())
}

// hasMoved reports whether a replica cannot serve a slot, because a split removed it, the shard is frozen, or the merge
// that adds it is not yet applied.
func hasMoved(b *storage.Bounds, slot record.Slot) bool { return b.MergeTarget != 0 || !b.Owns(slot) }

// Close releases the view.
func (v *View) Close() { v.Reading.Close() }

// Position returns the view's position, which a client can pass back to read data at least as recent.
func (v *View) Position() Position { return Position{}.With(v.Place) }

// AgeUnknown is the age of a view whose staleness has no known bound.
const AgeUnknown time.Duration = -1

// Age returns an upper bound on the view's staleness. It is 0 for a linearizable view and AgeUnknown for a Positioned
// one.
func (v *View) Age() time.Duration { return v.age }

// View opens a view that satisfies f. If request is not nil, a remote view prefetches its stored outcome.
func (s *Shard) View(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (*View, error) {
	ctx, hop := s.StartSpan(ctx, SpanView)
	v, err := s.open(ctx, subject, f, request)
	hop.End(err)
	return v, err
}

func (s *Shard) open(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (*View, error) {
	r := s.Serving()
	if r != nil {
		v, err := r.viewAs(ctx, f, subject.Slot())
		if err == nil {
			s.Host.Counts.here.Inc()
			s.Host.Counts.views.Add(1)
		}
		if err = r.NoReplicaIfClosed(err); !errors.Is(err, ErrNoReplica) && !errors.Is(err, storage.ErrDropped) && !errors.Is(err, errStuck) {
			return v, err
		}
	}
	v, err := s.viewRemote(ctx, r, subject, f, request)
	if errors.Is(err, errServedHere) {
		return s.open(ctx, subject, f, request)
	}
	return v, err
}

// viewAs opens a local view once slot satisfies f.
func (r *Replica) viewAs(ctx context.Context, f Freshness, slot record.Slot) (*View, error) {
	if r.State.Bounds().MergeTarget != 0 {
		return nil, ErrMoved
	}
	age, err := r.await(ctx, f, slot)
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
	v.age, v.slot = age, slot
	return v, nil
}

// await blocks until slot, which may be wholeShard, satisfies f locally. It returns the staleness bound.
func (r *Replica) await(ctx context.Context, f Freshness, slot record.Slot) (age time.Duration, err error) {
	if at := f.Position.Of(r.ID); at.Index > 0 {
		// A position beyond the leader's visible index was not issued by this shard, and waiting for it could hang.
		if at.Index > r.Visible.Load() || at.Generation > r.State.Bounds().Generation {
			if err := r.ReadBarrier(ctx); err != nil {
				return 0, err
			}
			if at.Index > r.Visible.Load() || at.Generation > r.State.Bounds().Generation {
				return 0, ErrBadPosition
			}
		}
	}
	switch f.Level {
	case Positioned:
		return AgeUnknown, nil
	case Bounded:
		if age, known := r.Age(); known && age <= f.MaxAge {
			return age, nil
		}
	}
	if r.leased(ctx, slot) {
		r.Host.Counts.leased.Inc()
		return 0, nil
	}
	if f.Level != Bounded {
		return 0, r.ReadBarrier(ctx)
	}
	// Let later bounded reads use this barrier, also on the leader.
	asked := r.Clock.Base.Now()
	if err = r.ReadBarrier(ctx); err == nil {
		r.MarkFresh(asked)
	}
	return 0, err
}

// isFresh reports whether await can satisfy f without contacting another node.
func (r *Replica) isFresh(f Freshness) bool {
	if g := r.Group(); g != nil && g.Leadership.IsSoleVoter() && g.Leadership.Established() {
		return true
	}
	if r.Visible.Load() < f.Position.Of(r.ID).Index {
		return false
	}
	if f.Level == Linearizable {
		return r.lease.covers(r.Clock.Base.Now(), r.Visible.Load())
	}
	age, known := r.Age()
	return f.Level == Positioned || f.Level == Bounded && known && age <= f.MaxAge
}

// Age returns an upper bound on the replica's staleness. It is unknown until the first successful poll.
func (r *Replica) Age() (age time.Duration, known bool) {
	at := r.asFollower.freshAt.Load()
	if at == nil {
		return 0, false
	}
	return passed(*at, r.Clock.Base.Now()), true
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
				return v, LogPosition{r.ID, b.Generation, at}, nil
			}
			v.Close()
			bounded, cancel := context.WithTimeout(ctx, ConfirmTimeout)
			err := r.Visible.Wait(bounded, b.Since)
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
		if !errors.Is(err, storage.ErrCollected) {
			return nil, LogPosition{}, err
		}
		if err := r.Visible.Wait(ctx, r.State.Floor()); err != nil {
			return nil, LogPosition{}, Retry(ErrUnavailable, time.Second)
		}
	}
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

// State returns the underlying storage view, or nil for a remote view.
func (v *View) State() *storage.View {
	state, _ := v.Reading.(*storage.View)
	return state
}
