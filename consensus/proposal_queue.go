package consensus

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

// pending is a proposal that somebody waits for. It is answered once at most.
type pending struct {
	proposal Proposal
	answer   chan answer // room for one
}

type answer struct {
	applied Applied
	err     error
}

// proposalQueue holds proposals until an entry can take them along. It is
// bounded by number and by bytes.
//
// While one entry is under way the next fills up. A second
// goes out beside it only when the queue is deep, since two half-full entries cost
// more syncs than one full one. Where entries are long under way, because the majority is
// in another data centre, it is not syncs that they wait for: there who comes does not
// wait for the entry before to come back, which doubled the time of half the writes.
//
// That is not enough where a core is scarcer than the disk is slow: those who were answered
// come back one by one, the first leaves alone, and an entry with one proposal
// costs its three nodes nearly what one with twenty does. So an entry is held back while those who
// are about to propose do; see gather. Below saturation a few writers share entries by pace.
type proposalQueue struct {
	limits Limits
	clock  Clock

	mu      sync.Mutex
	ready   sync.Cond // a lane may take
	waiting []*pending
	bytes   int
	flying  int      // packs taken and not landed
	idle    int      // lanes that wait
	flight  quickest // how long packs are under way
	syncing quickest // how long this node's log takes for an append
	pace    pace
	due     time.Time // when pace lets the first that waits leave
	crowd   int       // how many proposals there were lately, waiting and under way
	beside  func()    // begins a lane that ends when nothing waits; called with mu held
	closed  error
	free    sync.Pool

	gathering bool          // a lane waits for its entry to fill up
	enough    int           // with how many it leaves at once
	filled    chan struct{} // has room for one: there are enough
}

func newProposalQueue(limits Limits, clock Clock) *proposalQueue {
	q := &proposalQueue{limits: limits, clock: clock, filled: make(chan struct{}, 1)}
	q.ready.L = &q.mu
	q.free.New = func() any { return &pending{answer: make(chan answer, 1)} }
	return q
}

// push lines proposals up together and returns who waits for each. Where that is nil the
// answer has the error: ErrTooLarge, an *OverloadedError or what the queue was closed with.
func (q *proposalQueue) push(proposals []Proposal, answers []Answer) []*pending {
	waiters := make([]*pending, len(proposals))
	q.mu.Lock()
	defer q.mu.Unlock()
	if due := q.pace.arrive(q.clock.Now(), q.flying+len(q.waiting) > 0); len(q.waiting) == 0 {
		q.due = due
	}
	for i, p := range proposals {
		size := p.size()
		switch {
		case size > q.limits.EntryBytes-entryHeaderSize:
			answers[i].Err = ErrTooLarge
		case q.closed != nil:
			answers[i].Err = q.closed
		case len(q.waiting) >= q.limits.QueuePayloads || q.bytes+size > q.limits.QueueBytes:
			answers[i].Err = &OverloadedError{RetryAfter: q.limits.RetryAfter}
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

// dispatch has somebody take, if an entry may go out; q.mu is held.
func (q *proposalQueue) dispatch() {
	switch {
	case q.gathering:
		if len(q.waiting) >= q.enough || q.bytes >= q.limits.EntryBytes {
			q.fill()
		}
	case !q.mayTake():
	case q.idle > 0:
		q.ready.Signal()
	case q.beside != nil:
		q.beside()
	}
}

// withdraw takes a proposal back and tells whether it could: whether it was not
// yet taken along.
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

// recycle gives a waiter back that was answered or withdrawn.
func (q *proposalQueue) recycle(p *pending) {
	p.proposal = Proposal{}
	q.free.Put(p)
}

// farFlight is from when on entries wait for the way and not for disks; a further one may
// then go out for each farBetween that the way takes, or for each sync if that is longer.
const (
	farFlight  = 5 * time.Millisecond
	farBetween = time.Millisecond
)

// distance is the part of an entry's time that is not spent on disks. The leader syncs and then a follower, whose disk
// is taken to be like the leader's. Entries side by side hide a distance, but only add syncs to a slow disk.
func (q *proposalQueue) distance() quickest { return q.flight - 2*q.syncing }

// synced notes how long an append to this node's log took.
func (q *proposalQueue) synced(took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.syncing = q.syncing.after(took)
}

func (q *proposalQueue) mayTake() bool {
	switch far := int(time.Duration(q.distance()) / max(farBetween, time.Duration(q.syncing))); {
	case len(q.waiting) == 0 || q.flying >= maxFlying || q.gathering:
		return false
	case q.flying == 0, q.distance().isFar() && q.flying < far:
		return true
	case q.flying == 1:
		return len(q.waiting) >= q.limits.DeepQueue || q.bytes >= q.limits.EntryBytes
	default:
		return false
	}
}

// take waits until an entry may go out and appends what travels in it to pack. It
// returns false when the queue is closed. Each take is followed by one landed.
func (q *proposalQueue) take(pack []*pending) ([]*pending, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.closed == nil {
		if !q.mayTake() {
			q.idle++
			q.ready.Wait()
			q.idle--
			continue
		}
		q.gather()
		if q.closed == nil && len(q.waiting) > 0 { // they may have been withdrawn
			return q.pack(pack), true
		}
	}
	return nil, false
}

// lingerMost bounds how long an entry is held back, and lingerShare is the part of the time of
// an entry that it may be: a proposal waits for the entry before its own for half of
// that on average already.
const (
	lingerMost  = time.Millisecond
	lingerShare = 2
)

// gather holds an entry back, q.mu is held on entry and return: until everybody has proposed
// who is ready to run, and, where there were many lately, until half of those are back
// or a part of the time has passed that an entry takes anyway. A few writers wait until pace lets them
// go instead. A lone client never waits.
func (q *proposalQueue) gather() {
	q.gathering = true
	q.enough = min(q.crowd/2, q.limits.PackPayloads)
	defer func() { q.gathering = false }()
	for more := true; more; {
		before := len(q.waiting)
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
		more = len(q.waiting) > before && len(q.waiting) < q.enough
	}
	if q.flying > 0 || q.distance().isFar() || q.closed != nil || q.bytes >= q.limits.EntryBytes {
		return
	}
	linger := min(time.Duration(q.flight)/lingerShare, lingerMost)
	if held := q.due.Sub(q.clock.Now()); held > 0 && q.crowd < paceCrowd {
		linger, q.enough = min(held, paceTick), min(paceCrowd, q.limits.PackPayloads)
	}
	if len(q.waiting) >= q.enough || linger <= 0 {
		return
	}
	select {
	case <-q.filled: // of an earlier entry
	default:
	}
	q.mu.Unlock()
	select {
	case <-q.filled:
	case <-q.clock.After(linger):
	}
	q.mu.Lock()
}

// fill wakes who gathers.
func (q *proposalQueue) fill() {
	select {
	case q.filled <- struct{}{}:
	default:
	}
}

// takeBeside is take for who does not wait.
func (q *proposalQueue) takeBeside(pack []*pending) ([]*pending, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed != nil || !q.mayTake() {
		return nil, false
	}
	return q.pack(pack), true
}

func (q *proposalQueue) pack(pack []*pending) []*pending {
	room := q.limits.EntryBytes - entryHeaderSize
	count := 0
	for _, p := range q.waiting {
		size := p.proposal.size()
		if count == q.limits.PackPayloads || size > room {
			break
		}
		room -= size
		q.bytes -= size
		count++
	}
	pack = append(pack, q.waiting[:count]...)
	q.waiting = slices.Delete(q.waiting, 0, count)
	q.flying++
	q.dispatch() // what did not fit
	return pack
}

// landed says that the payloads which take returned were answered, after so long.
func (q *proposalQueue) landed(payloads int, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.flying--
	q.flight = q.flight.after(took)
	now := payloads + len(q.waiting)
	q.crowd = max(now, q.crowd-max(1, q.crowd/8))
	q.dispatch()
}

// close refuses what comes and answers what waits with err: it was not proposed.
func (q *proposalQueue) close(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed != nil {
		return
	}
	q.closed = err
	for _, p := range q.waiting {
		p.answer <- answer{err: err}
	}
	q.waiting, q.bytes = nil, 0
	q.ready.Broadcast()
	q.fill()
}

// retryPause is how long the group waits before it asks raft again during a
// transfer of leadership.
const retryPause = 10 * time.Millisecond
