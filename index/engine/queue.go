package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"vertebra/index"
)

// Update is a change to one document.
type Update struct {
	Slot uint16
	// ID is an opaque document identifier, unique within its slot and profile.
	ID string
	// Profile is the number of the document's profile.
	Profile uint8
	// Document is the new content, or empty for a deletion. The caller must not modify it afterwards.
	Document index.Document
	// SkipsStates indicates that intermediate states of the document were omitted. While such an update is queued, the
	// document is a candidate for every search.
	SkipsStates bool
	// SameTerms indicates that the document's previous state had the same terms (see [index.Profile.SameTerms]). Searches see
	// the update while it is queued, but bleve does not need it.
	SameTerms bool
	// Rebuilds marks a document of a rebuild, which the caller restarts with a Wipe after a crash. Such documents are
	// indexed on several cores, and may become durable before their position does.
	Rebuilds bool
}

// Position is the log index through which a shard's changes have been appended.
type Position struct {
	Shard uint16
	Index uint64
}

// step records one call to Append, Wipe or Flush. The queue is a linked list of immutable steps.
//
// A search holds a pointer to the last step indexed when it began, and walks forward from there. The garbage collector
// therefore keeps the steps that it needs, without reference counting.
type step struct {
	updates []Update
	wipe    *slots
	reached Position
	// flushed is set only for a Flush. It is closed when all earlier steps are durable.
	flushed chan struct{}
	since   time.Time
	next    atomic.Pointer[step]
}

// slots is an inclusive slot range.
type slots struct{ low, high uint16 }

// Append queues visible changes, which are searchable as soon as it returns. The caller must not modify updates
// afterwards, and must use Lag to bound the queue.
func (e *Engine) Append(updates []Update, reached Position) error {
	for i := range updates {
		if e.profiles[updates[i].Profile] == nil {
			return fmt.Errorf("%w %d", index.ErrUnknownProfile, updates[i].Profile)
		}
	}
	return e.enqueue(&step{updates: updates, reached: reached})
}

// Wipe removes all documents in the slots from low to high inclusive. Later appends are unaffected.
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
		return index.ErrClosed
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
	if first || e.isUrgent() { // otherwise the loop is already waiting for the batch interval
		e.wake()
	}
	return nil
}

// count adds a step to the queue totals, or subtracts it. The caller must hold e.mu.
func (e *Engine) count(s *step, sign int) {
	e.queued += sign * max(len(s.updates), 1)
	if s.wipe != nil || s.flushed != nil {
		e.urgent += sign
	}
}

// isUrgent reports whether a batch is due now; e.mu is held.
func (e *Engine) isUrgent() bool { return e.urgent > 0 || e.queued >= e.options.BatchDocuments }

// Indexed returns the log index through which bleve has indexed the shard. Immediately after Open this is the durable
// position, and later changes must be appended again.
func (e *Engine) Indexed(shard uint16) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.positions[shard]
}
