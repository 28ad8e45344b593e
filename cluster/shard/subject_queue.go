package shard

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage/record"
)

// SubjectQueue serialises the transactions on each subject in arrival order, so that they do not conflict. Different
// subjects are independent.
//
// It limits both the waiters per subject and the total of running and waiting transactions.
type SubjectQueue struct {
	perSubject, total int

	inside atomic.Int64
	// stripes is indexed by slot to reduce lock contention.
	stripes [subjectStripes]subjectStripe
}

const subjectStripes = 64

type subjectStripe struct {
	mu    sync.Mutex
	lines map[record.Subject]*waitQueue
	_     [48]byte // pad to a cache line
}

// waitQueue is one subject's queue, with a channel for each waiter. It exists only while a transaction holds the subject.
type waitQueue struct{ waiting []chan struct{} }

// NewSubjectQueue returns a queue with the given limits.
func NewSubjectQueue(perSubject, total int) *SubjectQueue {
	return &SubjectQueue{perSubject: perSubject, total: total}
}

// lock returns the subject's stripe, locked.
func (q *SubjectQueue) lock(s record.Subject) *subjectStripe {
	stripe := &q.stripes[s.Slot()%subjectStripes]
	stripe.mu.Lock()
	return stripe
}

// Admit counts a caller against the total limit and reports whether it fits. If so, the caller must call Dismiss.
func (q *SubjectQueue) Admit() bool {
	if q.inside.Add(1) <= int64(q.total) {
		return true
	}
	q.inside.Add(-1)
	return false
}

// Dismiss frees the place of a caller that Admit has counted.
func (q *SubjectQueue) Dismiss() { q.inside.Add(-1) }

// Enter blocks until the caller holds the subject. On success, the caller must call Leave. Enter returns ErrOverloaded
// if either limit is reached.
func (q *SubjectQueue) Enter(ctx context.Context, s record.Subject) error {
	stripe := q.lock(s)
	l := stripe.lines[s]
	if l != nil && len(l.waiting) >= q.perSubject || !q.Admit() {
		stripe.mu.Unlock()
		return base.Retry(base.ErrOverloaded, time.Second)
	}
	if l == nil {
		stripe.begin(s)
		stripe.mu.Unlock()
		return nil
	}
	turn := make(chan struct{})
	l.waiting = append(l.waiting, turn)
	stripe.mu.Unlock()
	defer background.Waiting(ctx).Done()
	defer readtrace.Begin(ctx, readtrace.Conflict).End()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
		q.abandon(s, turn)
		return ctx.Err()
	}
}

// EnterFree acquires the subject if that needs no waiting, and reports whether it did.
func (q *SubjectQueue) EnterFree(s record.Subject) bool {
	stripe := q.lock(s)
	defer stripe.mu.Unlock()
	if stripe.lines[s] != nil || !q.Admit() {
		return false
	}
	stripe.begin(s)
	return true
}

// begin creates the subject's queue, held by the caller. The stripe must be locked.
func (stripe *subjectStripe) begin(s record.Subject) {
	if stripe.lines == nil {
		stripe.lines = map[record.Subject]*waitQueue{}
	}
	stripe.lines[s] = &waitQueue{}
}

// Leave passes the subject to the next waiter.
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

// abandon removes a cancelled waiter. If the waiter has just been given the subject, it is passed on.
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

// Waiting returns the number of callers waiting for a subject.
func (q *SubjectQueue) Waiting(s record.Subject) int {
	stripe := q.lock(s)
	defer stripe.mu.Unlock()
	if l := stripe.lines[s]; l != nil {
		return len(l.waiting)
	}
	return 0
}

// Enter waits in the subject's queue.
func (s *Shard) Enter(ctx context.Context, subject record.Subject) error {
	ctx, hop := s.StartSpan(ctx, spanQueue)
	err := s.Queue.Enter(ctx, subject)
	hop.End(err)
	return err
}
