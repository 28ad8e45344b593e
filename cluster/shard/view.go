package shard

import (
	"context"
	"errors"
	"iter"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// Reading is what reads the state of a shard at one position: here, or on another node.
type Reading interface {
	Get(record.Key) (record.Record, bool, error)
	ScanFrom(record.Subject, record.Table, string) iter.Seq2[record.Record, error]
	History(record.Key) iter.Seq2[record.Record, error]
	Outcome(record.Subject, record.RequestID) (record.Outcome, uint64, bool, error)
	Close()
}

// View is what one shard looks like at one position: every read of it sees the
// same instant. Close it; until then versions it may need are kept. A View is
// for one goroutine.
type View struct {
	Reading Reading
	Place   Place
	age     time.Duration
	// Of is where the view is, nil for one on another node; slot is what it was opened for.
	Of   *Replica
	slot record.Slot
	// shares: what is decided on the view may leave out a search record that stays as it is.
	shares bool
	// late: a read found that the state has gone from here, or what it was at the position.
	late bool
}

// Get returns a record, false when there is none.
func (v *View) Get(key record.Key) (record.Record, bool, error) {
	r, found, err := v.Reading.Get(key)
	if v.shares {
		r.SameDocument = r.Index
	}
	return r, found, v.failed(err)
}

// failed is an error of a read. The state is opened with the first read that needs it
// ([storage.Shard.PointView]), and in the moment before that a replica may leave the node or
// become another's copy: whoever asks again reads what is there then.
func (v *View) failed(err error) error {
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

// ScanFrom is Scan that begins at the first record whose Rest is at or behind from.
func (v *View) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for found, err := range v.Reading.ScanFrom(subject, table, from) {
			if !yield(found, v.failed(err)) {
				return
			}
		}
	}
}

// ControlRecords returns all records of a table of the control group, on a view of that group. Every node has a replica of it.
func (v *View) ControlRecords(table record.Table) (all []record.Record, err error) {
	state := v.State()
	if state == nil { // the node is still being given its replica
		return nil, Retry(ErrUnavailable, time.Second)
	}
	for found, err := range state.Records(table, record.ControlSlot, record.ControlSlot) {
		if err != nil {
			return nil, v.failed(err)
		}
		all = append(all, found)
	}
	return all, nil
}

// History yields the versions of a record that are kept, the newest first.
func (v *View) History(key record.Key) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		last := uint64(0)
		for found, err := range v.Reading.History(key) {
			if err == nil && found.Version == last && last != 0 {
				continue // it was reindexed, and what it replaced is not collected yet
			}
			last = found.Version
			if !yield(found, v.failed(err)) {
				return
			}
		}
	}
}

// Covers reports whether the view is as fresh for another subject of its shard as for the one that
// it was opened for, and has it at hand. A caller who asked for both before it was opened can read
// both.
func (v *View) Covers(subject record.Subject) bool {
	slot := subject.Slot()
	switch {
	case v.Of == nil || !v.Holds(subject):
		return false
	case slot == v.slot || v.Of.Lease.Held.Load() == nil: // without a lease the whole shard was proved
		return true
	}
	return v.Of.Lease.Touched.Newest(slot) <= v.Place.Index
}

// Holds reports whether a view of a replica here has a subject's slot; true for one on another node, which has said so.
func (v *View) Holds(subject record.Subject) bool {
	state := v.State()
	return state == nil || !hasMoved(state.Bounds(), subject.Slot())
}

// hasMoved reports whether a replica does not answer for a slot, although some routes lead there: a split has taken the slot, the
// shard is frozen, or a merge that brings the slot is not applied here yet.
func hasMoved(b *storage.Bounds, slot record.Slot) bool { return b.Into != 0 || !b.Owns(slot) }

// Close lets go of what the view keeps.
func (v *View) Close() { v.Reading.Close() }

// Position is where in the log the view stands: what a client gives back to
// read at least this.
func (v *View) Position() Position { return Position{}.With(v.Place) }

// AgeUnknown is the age of a view of which nothing is known but its position.
const AgeUnknown time.Duration = -1

// Age is how old the view may be at most, counted from when this node asked for
// what the view shows; 0 for a linearizable one, AgeUnknown for one that was asked
// for by position alone.
func (v *View) Age() time.Duration { return v.age }

// View returns the shard as fresh as is asked for. A request is one whose outcome will
// be asked for.
func (s *Shard) View(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (*View, error) {
	ctx, hop := s.Hop(ctx, HopView)
	v, err := s.open(ctx, subject, f, request)
	hop.End(err)
	return v, err
}

func (s *Shard) open(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (*View, error) {
	if r := s.Serving(); r != nil {
		v, err := r.viewAs(ctx, f, subject.Slot())
		if err == nil {
			s.Host.Counts.here.Inc()
			s.Host.Counts.Views.Add(1)
		}
		if err = r.Gone(err); !errors.Is(err, ErrNotHeld) && !errors.Is(err, storage.ErrDropped) && !errors.Is(err, errStuck) {
			return v, err
		}
	}
	v, err := s.viewAway(ctx, subject, f, request)
	if errors.Is(err, errServedHere) {
		return s.open(ctx, subject, f, request)
	}
	return v, err
}

// viewAs opens the state here when a slot of it is as fresh as is asked for.
func (r *Replica) viewAs(ctx context.Context, f Freshness, slot record.Slot) (*View, error) {
	if r.State.Bounds().Into != 0 {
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

// await returns when what is visible here of a slot, or of the whole shard, is as fresh as is
// asked for, with how old it may be.
func (r *Replica) await(ctx context.Context, f Freshness, slot record.Slot) (age time.Duration, err error) {
	if at := f.Position.Of(r.ID); at.Index > 0 {
		// A place beyond what the leader shows was not handed out by this shard: waiting for it would hang.
		if at.Index > r.Visible.Load() || at.Generation > r.State.Bounds().Generation {
			if err := r.Prove(ctx); err != nil {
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
	return 0, r.Prove(ctx)
}

// isFresh reports whether await would ask nobody.
func (r *Replica) isFresh(f Freshness) bool {
	if g := r.Group(); g != nil && g.IsAlone() && g.Established() {
		return true
	}
	if r.Visible.Load() < f.Position.Of(r.ID).Index {
		return false
	}
	if f.Level == Linearizable {
		return r.Lease.covers(r.Clock.Base.Now(), r.Visible.Load())
	}
	age, known := r.Age()
	return f.Level == Positioned || f.Level == Bounded && known && age <= f.MaxAge
}

// Age is how old what is visible here may be, and whether that is known: a replica
// that has not yet reached the answer to any question of its own knows nothing.
func (r *Replica) Age() (age time.Duration, known bool) {
	at := r.freshAt.Load()
	if at == nil {
		return 0, false
	}
	return passed(*at, r.Clock.Base.Now()), true
}

// StateView opens the state at the visible index.
func (r *Replica) StateView(ctx context.Context) (*storage.View, Place, error) {
	return r.visibly(ctx, r.State.View)
}

// visibly opens the state at the visible index. What is visible can be below the
// collection floor for the moment between the two being raised: a collection or a
// wipe that is applied and not yet visible. Then the view waits for it, as it does for a split or a merge.
func (r *Replica) visibly(ctx context.Context, open func(at uint64) (*storage.View, error)) (*storage.View, Place, error) {
	for {
		at := r.Visible.Load()
		v, err := open(at)
		if err == nil {
			b := v.Bounds()
			if at >= b.Since {
				return v, Place{r.ID, b.Generation, at}, nil
			}
			v.Close()
			patient, cancel := context.WithTimeout(ctx, ProofPatience)
			err := r.Visible.Wait(patient, b.Since)
			if cancel(); err != nil {
				return nil, Place{}, Retry(ErrUnavailable, time.Second)
			}
			continue
		}
		if errors.Is(err, storage.ErrDropped) && r.State.Bounds().Into != 0 {
			return nil, Place{}, ErrMoved
		}
		if errors.Is(err, storage.ErrClosed) {
			return nil, Place{}, ErrClosed
		}
		if !errors.Is(err, storage.ErrCollected) {
			return nil, Place{}, err
		}
		if err := r.Visible.Wait(ctx, r.State.Floor()); err != nil {
			return nil, Place{}, Retry(ErrUnavailable, time.Second)
		}
	}
}

// View is StateView for requests: most read a record or two.
func (r *Replica) View(ctx context.Context) (*View, error) {
	v, place, err := r.visibly(ctx, r.State.PointView)
	if err != nil {
		return nil, err
	}
	if Asserts {
		Assert(place.Index <= r.Visible.Load(), "nothing above V leaves a shard")
	}
	return &View{Reading: v, Place: place, Of: r}, nil
}

// State is the state that the view is of, nil where that is on another node.
func (v *View) State() *storage.View {
	state, _ := v.Reading.(*storage.View)
	return state
}
