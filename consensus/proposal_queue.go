package consensus

import (
	"slices"
	"sync"
)

// pending is a proposal whose caller is waiting. It receives at most one result.
type pending struct {
	proposal Proposal
	done     chan response // capacity 1
}

type response struct {
	applied ApplyResult
	err     error
}

// proposalQueue batches proposals into entries, and starts a lane for each when its [sendPolicy] says so. It is bounded
// by count and by size.
type proposalQueue struct {
	limits Limits
	// startLane starts a goroutine that calls take. It is called with mu held, and never after close.
	startLane func()
	free      sync.Pool

	mu       sync.Mutex
	waiting  []*pending
	bytes    int
	policy   sendPolicy
	starting bool // a lane has yet to take its proposals, so more can join them
	closed   error
}

func newProposalQueue(limits Limits, startLane func()) *proposalQueue {
	q := &proposalQueue{limits: limits, startLane: startLane}
	q.free.New = func() any { return &pending{done: make(chan response, 1)} }
	return q
}

// push queues proposals together and returns a waiter for each. A rejected proposal has a nil waiter, and its result
// holds ErrTooLarge, an *OverloadedError or the error with which the queue was closed.
func (q *proposalQueue) push(proposals []Proposal, results []ProposalResult) []*pending {
	waiters := make([]*pending, len(proposals))
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, p := range proposals {
		size := p.size()
		switch {
		case size > q.limits.EntryBytes-entryHeaderSize:
			results[i].Err = ErrTooLarge
		case q.closed != nil:
			results[i].Err = q.closed
		case len(q.waiting) >= q.limits.QueuePayloads || q.bytes+size > q.limits.QueueBytes:
			results[i].Err = &OverloadedError{RetryAfter: q.limits.RetryAfter}
		default:
			waiters[i] = q.free.Get().(*pending)
			waiters[i].proposal = p
			q.waiting = append(q.waiting, waiters[i])
			q.bytes += size
		}
	}
	q.dispatch()
	return waiters
}

// dispatch starts a lane if an entry may be sent. The caller must hold q.mu.
func (q *proposalQueue) dispatch() {
	if !q.starting && q.policy.sends(q.load()) {
		q.starting = true
		q.startLane()
	}
}

// load describes the queued proposals to the policy. The caller must hold q.mu.
func (q *proposalQueue) load() (queued int, large bool) {
	return len(q.waiting), len(q.waiting) >= q.limits.BatchPayloads/2 || q.bytes >= q.limits.EntryBytes
}

// note passes an observation to the policy with q.mu held, and carries out its new decision.
func (q *proposalQueue) note(observe func(*sendPolicy)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	observe(&q.policy)
	q.dispatch()
}

// withdraw removes a proposal from the queue. It returns false if the proposal is already in an entry.
func (q *proposalQueue) withdraw(p *pending) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.waiting, p)
	if at < 0 {
		return false
	}
	q.waiting = slices.Delete(q.waiting, at, at+1)
	q.bytes -= p.proposal.size()
	return true
}

// recycle returns a completed or withdrawn waiter to the pool.
func (q *proposalQueue) recycle(p *pending) {
	p.proposal = Proposal{}
	q.free.Put(p)
}

// take removes the proposals of a lane's entry from the queue. It returns none if they have been withdrawn or the queue
// is closed. Otherwise the lane must report the result to the policy.
func (q *proposalQueue) take() []*pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.starting = false
	if len(q.waiting) == 0 {
		return nil
	}
	room := q.limits.EntryBytes - entryHeaderSize
	count := 0
	for _, p := range q.waiting {
		size := p.proposal.size()
		if count == q.limits.BatchPayloads || size > room {
			break
		}
		room -= size
		q.bytes -= size
		count++
	}
	pack := slices.Clone(q.waiting[:count])
	q.waiting = slices.Delete(q.waiting, 0, count)
	q.policy.noteSent()
	q.dispatch() // for the proposals that did not fit
	return pack
}

// close fails all queued and future proposals with err.
func (q *proposalQueue) close(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed != nil {
		return
	}
	q.closed = err
	for _, p := range q.waiting {
		p.done <- response{err: err}
	}
	q.waiting, q.bytes = nil, 0
}
