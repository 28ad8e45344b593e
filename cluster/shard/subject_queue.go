package shard

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage/record"
)

// SubjectQueue lets one decision at a time through for each subject, in the
// order of arrival, so that decisions on one person do not refuse each other.
// Decisions on different subjects do not meet.
//
// It is bounded twice: by how many may wait for one subject and by how many may
// be inside or waiting in all.
type SubjectQueue struct {
	perSubject, total int

	inside atomic.Int64
	// stripes are chosen by a subject's slot, so that decisions on different people seldom share a lock.
	stripes [subjectStripes]subjectStripe
}

const subjectStripes = 64

type subjectStripe struct {
	mu    sync.Mutex
	lines map[record.Subject]*line
	_     [48]byte // a cache line each
}

// line is the queue of one subject; waiting holds a channel for each that is not
// first. It exists only while a decision is in it.
type line struct{ waiting []chan struct{} }

// NewSubjectQueue returns a queue for so many waiting decisions of a subject, and of all together.
func NewSubjectQueue(perSubject, total int) *SubjectQueue {
	return &SubjectQueue{perSubject: perSubject, total: total}
}

// lock returns the subject's stripe, locked.
func (q *SubjectQueue) lock(s record.Subject) *subjectStripe {
	stripe := &q.stripes[s.Slot()%subjectStripes]
	stripe.mu.Lock()
	return stripe
}

// admit counts a caller in, unless the whole is full.
func (q *SubjectQueue) admit() bool {
	if q.inside.Add(1) <= int64(q.total) {
		return true
	}
	q.inside.Add(-1)
	return false
}

// Enter returns when the caller is first in the subject's line; the caller must
// then call leave. When the line or the whole is full it returns ErrOverloaded.
func (q *SubjectQueue) Enter(ctx context.Context, s record.Subject) error {
	stripe := q.lock(s)
	l := stripe.lines[s]
	if l != nil && len(l.waiting) >= q.perSubject || !q.admit() {
		stripe.mu.Unlock()
		return Retry(ErrOverloaded, time.Second)
	}
	if l == nil {
		stripe.begin(s)
		stripe.mu.Unlock()
		return nil
	}
	turn := make(chan struct{})
	l.waiting = append(l.waiting, turn)
	stripe.mu.Unlock()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
		q.abandon(s, turn)
		return ctx.Err()
	}
}

// enterFree is enter without waiting: it reports whether the subject's line was empty.
func (q *SubjectQueue) enterFree(s record.Subject) bool {
	stripe := q.lock(s)
	defer stripe.mu.Unlock()
	if stripe.lines[s] != nil || !q.admit() {
		return false
	}
	stripe.begin(s)
	return true
}

// begin begins the subject's line with a caller; the stripe is locked.
func (stripe *subjectStripe) begin(s record.Subject) {
	if stripe.lines == nil {
		stripe.lines = map[record.Subject]*line{}
	}
	stripe.lines[s] = &line{}
}

// Leave lets the next in the subject's line in.
func (q *SubjectQueue) Leave(s record.Subject) {
	stripe := q.lock(s)
	defer stripe.mu.Unlock()
	q.inside.Add(-1)
	l := stripe.lines[s]
	if len(l.waiting) == 0 {
		delete(stripe.lines, s)
		return
	}
	close(l.waiting[0])
	l.waiting = l.waiting[1:]
}

// abandon takes a caller out of the line whose context ended. Its turn may have
// come in the meantime: then it is passed on.
func (q *SubjectQueue) abandon(s record.Subject, turn chan struct{}) {
	stripe := q.lock(s)
	l := stripe.lines[s]
	if i := slices.Index(l.waiting, turn); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
		q.inside.Add(-1)
		stripe.mu.Unlock()
		return
	}
	stripe.mu.Unlock()
	q.Leave(s)
}

// Waiting is how many callers wait behind the first of a subject.
func (q *SubjectQueue) Waiting(s record.Subject) int {
	stripe := q.lock(s)
	defer stripe.mu.Unlock()
	if l := stripe.lines[s]; l != nil {
		return len(l.waiting)
	}
	return 0
}
