package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// fsmAdapter is raft's BatchingFSM over a StateMachine. Raft calls it from one
// goroutine, snapshots' Persist and Release from another.
type fsmAdapter struct {
	machine StateMachine
	applied appliedIndex
	note    *restoreMarker
	clock   Clock
	observe func(took time.Duration, entries, payloads int) // Observers.Apply
	fail    func(error)                                     // called on the first failure
	// withdraw removes a stored snapshot that could not be restored.
	withdraw func() error
	// follow makes the log fit the snapshot that was restored.
	follow  func() error
	through func(index uint64) // called when entries up to index are applied or abandoned
	over    atomic.Bool        // stops further applies during shutdown

	firstState []byte // Config.InitialState
	closing    <-chan struct{}

	failure  error // set once, then nothing is applied any more
	entries  []Entry
	places   []int // position of each entry in raft's batch
	payloads [][]byte
}

// appliedEntry is the response of a raft apply future.
type appliedEntry struct {
	index, term  uint64
	results      []any
	began, ended time.Time // of its batch
}

// Apply implements raft.FSM.
func (f *fsmAdapter) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. After a failure every response is the error, because no entry may be applied
// after a skipped one.
func (f *fsmAdapter) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	if f.failure == nil && f.over.Load() {
		f.failure = ErrClosed // permanent, so that no later entry is applied
	}
	if f.failure == nil && f.firstState != nil && f.applied.load() == 0 {
		if f.failure = f.restoreUntilDone(1, f.firstState); errors.Is(f.failure, ErrFailed) {
			f.fail(f.failure)
		}
	}
	for f.failure == nil {
		err := f.apply(logs, responses)
		if err == nil {
			break
		}
		if needs, ok := errors.AsType[*NeedsStateError](err); ok {
			f.failure = f.restoreUntilDone(needs.Index, needs.Meta)
		} else {
			f.failure = fmt.Errorf("%w: applying: %w", ErrFailed, err)
		}
		if errors.Is(f.failure, ErrFailed) {
			f.fail(f.failure)
		}
	}
	if f.failure != nil {
		for i := range responses {
			responses[i] = f.failure
		}
	}
	f.through(logs[len(logs)-1].Index)
	return responses
}

func (f *fsmAdapter) apply(logs []*raft.Log, responses []any) error {
	// Skip applied commands. After a restart, raft replays everything since the last snapshot.
	clear(f.entries)
	clear(f.payloads)
	f.entries, f.places, f.payloads = f.entries[:0], f.places[:0], f.payloads[:0]
	for i, l := range logs {
		if l.Type != raft.LogCommand || l.Index <= f.applied.load() {
			continue
		}
		from := len(f.payloads)
		payloads, err := EntryPayloads(f.payloads, l.Data)
		if err != nil {
			return fmt.Errorf("entry %d: %w", l.Index, err)
		}
		f.payloads = payloads
		// If the slice was reallocated, earlier entries keep the old array, which is still valid.
		mine := payloads[from:len(payloads):len(payloads)]
		f.entries = append(f.entries, Entry{l.Index, l.Term, mine})
		f.places = append(f.places, i)
	}
	if len(f.entries) == 0 {
		return nil
	}
	began := f.clock.Now()
	results, err := f.machine.Apply(f.entries)
	ended := f.clock.Now()
	if f.observe != nil {
		f.observe(ended.Sub(began), len(f.entries), len(f.payloads))
	}
	if _, needs := errors.AsType[*NeedsStateError](err); needs && len(results) < len(f.entries) {
		f.entries = f.entries[:len(results)]
	} else if err != nil {
		return err
	}
	if len(results) != len(f.entries) {
		return fmt.Errorf("%d results for %d entries", len(results), len(f.entries))
	}
	for i, e := range f.entries {
		if len(results[i]) != len(e.Payloads) {
			return fmt.Errorf("entry %d: %d results for %d payloads", e.Index, len(results[i]), len(e.Payloads))
		}
		responses[f.places[i]] = &appliedEntry{e.Index, e.Term, results[i], began, ended}
	}
	if n := len(f.entries); n > 0 {
		f.applied.raise(f.entries[n-1].Index, f.entries[n-1].Term)
	}
	return err
}

// Snapshot implements raft.FSM.
func (f *fsmAdapter) Snapshot() (raft.FSMSnapshot, error) {
	if f.failure != nil {
		return nil, f.failure
	}
	meta, err := f.machine.SnapshotMeta()
	if err != nil {
		return nil, fmt.Errorf("consensus: describing the state: %w", err)
	}
	return &machineSnapshot{f.machine, encodeSnapshotData(f.applied.load(), meta)}, nil
}

// Restore implements raft.FSM: another node's snapshot has arrived. One that this
// replica's state is already past changes nothing.
func (f *fsmAdapter) Restore(source io.ReadCloser) error {
	data, err := io.ReadAll(io.LimitReader(source, maxSnapshotMeta+1))
	if err != nil {
		return fmt.Errorf("consensus: reading a snapshot: %w", err)
	}
	if f.failure != nil {
		return f.failure
	}
	err = f.restore(data)
	if err == nil {
		err = f.follow()
	} else if !errors.Is(err, ErrFailed) {
		if withdrawn := f.withdraw(); withdrawn != nil {
			err = fmt.Errorf("%w: %w", ErrFailed, errors.Join(err, withdrawn))
		}
	}
	if errors.Is(err, ErrFailed) {
		f.failure = err
		f.fail(err)
	}
	return err
}

func (f *fsmAdapter) restore(data []byte) error {
	applied, meta, err := decodeSnapshotData(data)
	if err != nil || applied <= f.applied.load() {
		return err
	}
	if err := f.note.begin(applied); err != nil {
		return fmt.Errorf("%w: %w", ErrFailed, err)
	}
	if err := f.machine.Restore(meta); err != nil {
		if errors.Is(err, ErrFailed) { // the marker stays, because the machine may complete the restore when it reopens
			return err
		}
		err = fmt.Errorf("%w: %w", ErrNotRestored, err)
		if got := f.machine.AppliedIndex(); got != f.applied.load() {
			return fmt.Errorf("%w: the state moved to %d and then: %w", ErrFailed, got, err)
		}
		// Clear the marker, so that later progress from the log is not mistaken for a restore.
		if noted := f.note.failed(); noted != nil {
			return fmt.Errorf("%w: %w", ErrFailed, errors.Join(err, noted))
		}
		return err
	}
	got := f.machine.AppliedIndex()
	if got < applied {
		return fmt.Errorf("%w: restored to %d, not to %d", ErrFailed, got, applied)
	}
	if err := f.note.end(got); err != nil {
		return fmt.Errorf("%w: %w", ErrFailed, err)
	}
	f.applied.raise(got, f.machine.AppliedTerm())
	return nil
}

// machineSnapshot is a snapshot in progress. Its data holds the applied index at its start.
type machineSnapshot struct {
	machine StateMachine
	data    []byte
}

// Persist implements raft.FSMSnapshot. It flushes the state first, because raft compacts the log as soon as the
// snapshot is stored.
func (s *machineSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.machine.Flush(); err != nil {
		return fmt.Errorf("consensus: flushing the state: %w", err)
	}
	if _, err := sink.Write(s.data); err != nil {
		return err
	}
	if into, ok := sink.(*snapshotSink); ok {
		into.own = true
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (s *machineSnapshot) Release() {}
