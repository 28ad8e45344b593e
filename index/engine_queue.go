package index

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// Update is one change of what is searched.
type Update struct {
	Slot uint16
	// ID is the document's, opaque, unique within its slot and profile.
	ID string
	// Profile is the number of the document's profile.
	Profile uint8
	// Document is the new state, not to be changed by the caller afterwards; empty deletes.
	Document Document
	// Skips: the document had states since its last update that the engine is not given. While the update waits, the document is
	// a candidate of every search.
	Skips bool
}

// Position says that the engine has been given a shard up to a log index.
type Position struct {
	Shard uint16
	Index uint64
}

// step is one call of Append, Wipe or Flush. The queue is a linked list of steps, which never change once they are linked.
//
// A search keeps the step that bleve had come to at its start and walks from there. So what it needs stays in memory for as long
// as it runs, without a count of readers.
type step struct {
	updates []Update
	wipe    *slots
	reached Position
	// flushed is closed when all steps before are on disk. Such a step has nothing else.
	flushed chan struct{}
	since   time.Time
	next    atomic.Pointer[step]
}

// slots are those from low to high, both included.
type slots struct{ low, high uint16 }

// Append takes visible changes, which the caller must not write to afterwards. When it returns they are candidates of every
// search. The caller bounds the queue, by Lag.
func (e *Engine) Append(updates []Update, reached Position) error {
	for i := range updates {
		if e.profiles[updates[i].Profile] == nil {
			return fmt.Errorf("%w %d", ErrUnknownProfile, updates[i].Profile)
		}
	}
	return e.enqueue(&step{updates: updates, reached: reached})
}

// Wipe removes the documents of the slots from low to high, both included, but for those that are appended later.
func (e *Engine) Wipe(low, high uint16, reached Position) error {
	return e.enqueue(&step{wipe: &slots{low, high}, reached: reached})
}

// Flush returns when everything that was appended before the call is on disk.
func (e *Engine) Flush(ctx context.Context) error {
	s := &step{flushed: make(chan struct{})}
	if err := e.enqueue(s); err != nil {
		return err
	}
	select {
	case <-s.flushed:
		return nil
	case <-e.stop:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (e *Engine) enqueue(s *step) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.usable(); err != nil {
		return err
	}
	first := e.tail == e.done
	s.since = time.Now()
	e.tail.next.Store(s)
	e.tail = s
	e.count(s, +1)
	if first || e.isUrgent() { // the loop sleeps between the beginning and the end of its wait for a batch
		e.wake()
	}
	return nil
}

// count counts a step in or out; e.mu is held.
func (e *Engine) count(s *step, sign int) {
	e.queued += sign * max(len(s.updates), 1)
	if s.wipe != nil || s.flushed != nil {
		e.urgent += sign
	}
}

// isUrgent reports whether a batch is due now; e.mu is held.
func (e *Engine) isUrgent() bool { return e.urgent > 0 || e.queued >= e.options.BatchDocuments }

// Indexed returns the log index up to which bleve has the shard. After Open it is what is on disk: everything above must be
// appended again.
func (e *Engine) Indexed(shard uint16) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.positions[shard]
}
