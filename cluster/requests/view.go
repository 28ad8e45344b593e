package requests

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/pending"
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
	Place   base.LogPosition
	age     time.Duration
	// Of is the local replica, or nil for a remote view.
	Of *shard.Replica
	// ahead holds the entries that a leased view did not wait for, and skipped the subjects of such entries if the view
	// is remote or comes from a search. If guarded is set, reading one of those subjects fails.
	ahead   pending.Snapshot
	skipped subjectSet
	guarded bool
	// awaited are records of subject that are current even if the subject has a pending write.
	subject record.Subject
	awaited []record.Key
	// If set, onRead is called with the subject of each read.
	onRead func(record.Subject)
	// shares allows mutations to refer to an unchanged search record instead of repeating it.
	shares bool
	// late is set when a read finds that the replica was dropped, the position collected or the subject changed.
	late bool
}

// Era implements record.EraReader.
func (v *View) Era() uint64 { return v.Place.Index >> record.EraBits }

// errPendingWrite means that a view was used for a subject whose latest write it may lack.
var errPendingWrite = fmt.Errorf("%w: the view did not wait for a write to this subject", base.ErrUnavailable)

// guard returns an error if the view must not be used for a subject.
func (v *View) guard(subject record.Subject) error {
	if v.onRead != nil {
		v.onRead(subject)
	}
	if v.guarded && (v.skipped.has(subject) || v.ahead.ForSubject(subject) != 0) {
		v.late = true
		return base.Retry(errPendingWrite, time.Second)
	}
	return nil
}

// guardKey is like guard for one record.
func (v *View) guardKey(key record.Key) error {
	isKey := func(awaited record.Key) bool { return awaited.Table == key.Table && awaited.Rest == key.Rest }
	if key.Subject == v.subject && slices.ContainsFunc(v.awaited, isKey) {
		return nil
	}
	return v.guard(key.Subject)
}

// Get returns a record and whether it exists.
func (v *View) Get(key record.Key) (record.Record, bool, error) {
	if err := v.guardKey(key); err != nil {
		return record.Record{}, false, err
	}
	r, found, err := v.Reading.Get(key)
	if v.shares {
		r.SameDocument = r.Index
	}
	return r, found, v.readError(err)
}

// readError translates a read error. The state is opened lazily ([storage.Shard.LazyView]), so the replica can be dropped
// or replaced before the first read. That is reported as a retryable error.
func (v *View) readError(err error) error {
	if errors.Is(err, storage.ErrDropped) || errors.Is(err, record.ErrCollected) {
		v.late = true
		return base.Retry(base.ErrUnavailable, time.Second)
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
		if err := v.guard(subject); err != nil {
			yield(record.Record{}, err)
			return
		}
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
		return nil, base.Retry(base.ErrUnavailable, time.Second)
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
		if err := v.guard(key.Subject); err != nil {
			yield(record.Record{}, err)
			return
		}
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
	return v.Of != nil && v.Holds(subject) && v.ahead.ForSlot(subject.Slot()) == 0
}

// Holds reports whether the view owns the subject's slot. It returns true for a remote view, where the remote node
// checks.
func (v *View) Holds(subject record.Subject) bool {
	state := v.State()
	return state == nil || !shard.HasMoved(state.Bounds(), subject.Slot())
}

// Close releases the view.
func (v *View) Close() { v.Reading.Close() }

// Position returns the view's position, which a client can pass back to read data at least as recent.
func (v *View) Position() base.Position { return base.Position{}.With(v.Place) }

// Age returns an upper bound on the view's staleness. It is 0 for a linearizable view and AgeUnknown for a Positioned
// one.
func (v *View) Age() time.Duration { return v.age }
