package consensus

import (
	"runtime"
	"slices"
	"sync"
	"time"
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

// proposalQueue batches proposals into entries. It is bounded by count and by size.
//
// Normally one entry is in flight while the next fills. A second is sent only if the queue is deep, because two
// half-full entries cost more syncs than one full one. If the majority is in another data centre, latency dominates
// instead, and entries are pipelined so that a write does not wait for the previous round trip.
//
// When CPU is the bottleneck, clients return one at a time and the first would get an entry to itself, which costs
// nearly as much as an entry of twenty. The queue therefore lingers briefly; see gather. Below saturation, pace batches
// the proposals of a few writers.
type proposalQueue struct {
	limits Limits
	clock  Clock

	mu             sync.Mutex
	ready          sync.Cond // signalled when a lane may take a batch
	waiting        []*pending
	bytes          int
	inFlight       int           // entries in flight
	idle           int           // waiting lanes
	flight         minLatency    // time from proposing an entry to its result
	syncing        minLatency    // duration of a local append
	excess         time.Duration // moving average of the time by which entries exceed flight
	near           bool          // pings show that a majority is nearby, however long the entries take
	pace           pace
	due            time.Time // earliest time that pace allows the next entry
	recentPeak     int       // recent peak of proposals queued and in flight
	startExtraLane func()    // starts a temporary extra lane; called with mu held
	closed         error
	free           sync.Pool

	gathering bool          // a lane waits for its entry to fill up
	enough    int           // queue length that ends gathering
	filled    chan struct{} // capacity 1; signalled when gathering should end
}

func newProposalQueue(limits Limits, clock Clock) *proposalQueue {
	q := &proposalQueue{limits: limits, clock: clock, filled: make(chan struct{}, 1)}
	q.ready.L = &q.mu
	q.free.New = func() any { return &pending{done: make(chan response, 1)} }
	return q
}

// push queues proposals together and returns a waiter for each. A rejected proposal has a nil waiter, and its result
// holds ErrTooLarge, an *OverloadedError or the error with which the queue was closed.
func (q *proposalQueue) push(proposals []Proposal, results []ProposalResult) []*pending {
	waiters := make([]*pending, len(proposals))
	q.mu.Lock()
	defer q.mu.Unlock()
	due := q.pace.arrive(q.clock.Now(), q.inFlight+len(q.waiting) > 0)
	if len(q.waiting) == 0 {
		q.due = due
	}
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

// dispatch wakes or starts a lane if an entry may be sent. The caller must hold q.mu.
func (q *proposalQueue) dispatch() {
	switch {
	case q.gathering:
		if len(q.waiting) >= q.enough || q.bytes >= q.limits.EntryBytes {
			q.fill()
		}
	case !q.mayTake():
	case q.idle > 0:
		q.ready.Signal()
	case q.startExtraLane != nil:
		q.startExtraLane()
	}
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

// farFlight is the network latency at which entries are pipelined. One entry may then be in flight per farBetween of
// latency, or per sync time if that is longer.
const (
	farFlight  = 5 * time.Millisecond
	farBetween = time.Millisecond
)

// distance estimates network latency by subtracting two syncs, the leader's and a follower's, from an entry's time. It
// assumes similar disks. Pipelining hides network latency, but only adds work to a slow disk or to busy cores.
func (q *proposalQueue) distance() minLatency {
	if q.near {
		return 0
	}
	return q.flight - 2*q.syncing
}

// setMajorityTrip records the round trip to a majority. If entries used to be quicker than that, a nearer voter has been
// lost, and their longer time is no excess.
func (q *proposalQueue) setMajorityTrip(trip time.Duration, known bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.near = known && trip < farFlight
	if trip-time.Duration(q.flight) > farFlight {
		q.flight, q.excess = minLatency(trip), 0
	}
}

// beginTerm replaces the times of an earlier term, whose majority may have been nearer, with that of the marker.
func (q *proposalQueue) beginTerm(took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.flight != 0 {
		q.flight, q.excess = minLatency(took), 0
	}
}

// synced notes how long an append to this node's log took.
func (q *proposalQueue) synced(took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.syncing = q.syncing.after(took)
}

// usualExcess is the excess at which an entry needs one proposal for each earlier entry in flight. The need grows
// with the square of the excess, so that jitter delays few proposals and a flood gets full entries.
const usualExcess = 4 * time.Millisecond

// fillsEntry reports whether enough proposals wait to justify another pipelined entry. An entry costs the replicas
// several times as much as a proposal. While entries take longer than distance explains, they are waiting for cores or
// disks, and more of them would only add to that wait.
func (q *proposalQueue) fillsEntry() bool {
	slowness := float64(q.excess) / float64(usualExcess)
	needed := min(float64(q.inFlight)*slowness*slowness, float64(q.limits.DeepQueue))
	return len(q.waiting) >= int(needed) || q.bytes >= q.limits.EntryBytes
}

func (q *proposalQueue) mayTake() bool {
	switch far := int(time.Duration(q.distance()) / max(farBetween, time.Duration(q.syncing))); {
	case len(q.waiting) == 0 || q.inFlight >= maxInFlight || q.gathering:
		return false
	case q.inFlight == 0, q.distance().isFar() && q.inFlight < far && q.fillsEntry():
		return true
	case q.inFlight == 1:
		return len(q.waiting) >= q.limits.DeepQueue || q.bytes >= q.limits.EntryBytes
	default:
		return false
	}
}

// take blocks until an entry may be sent, and appends its proposals to pack. It returns false if the queue is closed.
// Each successful call must be followed by a call to [complete].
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

// An entry lingers for at most maxLinger, and at most 1/lingerShare of the flight time. That is how long a proposal
// already waits for the previous entry, on average.
const (
	maxLinger   = time.Millisecond
	lingerShare = 2
)

// gather delays an entry so that more proposals can join it. It first yields to runnable proposers. After a large
// batch, it then waits until half as many have arrived or the linger expires. With only a few writers it waits for pace
// instead, and a single client never waits. The caller must hold q.mu, which is released while waiting.
func (q *proposalQueue) gather() {
	q.gathering = true
	q.enough = min(q.recentPeak/2, q.limits.BatchPayloads)
	defer func() { q.gathering = false }()
	for more := true; more; {
		before := len(q.waiting)
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
		more = len(q.waiting) > before && len(q.waiting) < q.enough
	}
	if q.inFlight > 0 || q.distance().isFar() || q.closed != nil || q.bytes >= q.limits.EntryBytes {
		return
	}
	linger := min(time.Duration(q.flight)/lingerShare, maxLinger)
	if held := q.due.Sub(q.clock.Now()); held > 0 && q.recentPeak < paceBatchSize {
		linger, q.enough = min(held, paceTick), min(paceBatchSize, q.limits.BatchPayloads)
	}
	if len(q.waiting) >= q.enough || linger <= 0 {
		return
	}
	select {
	case <-q.filled: // discard a stale signal
	default:
	}
	q.mu.Unlock()
	select {
	case <-q.filled:
	case <-q.clock.After(linger):
	}
	q.mu.Lock()
}

// fill wakes the gathering lane.
func (q *proposalQueue) fill() {
	select {
	case q.filled <- struct{}{}:
	default:
	}
}

// tryTake is a non-blocking take for extra lanes.
func (q *proposalQueue) tryTake(pack []*pending) ([]*pending, bool) {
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
		if count == q.limits.BatchPayloads || size > room {
			break
		}
		room -= size
		q.bytes -= size
		count++
	}
	pack = append(pack, q.waiting[:count]...)
	q.waiting = slices.Delete(q.waiting, 0, count)
	q.inFlight++
	q.dispatch() // for the proposals that did not fit
	return pack
}

// complete records that an entry has completed, with its size and duration.
func (q *proposalQueue) complete(payloads int, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight--
	q.flight = q.flight.after(took)
	q.excess += (took - time.Duration(q.flight) - q.excess) / 8
	now := payloads + len(q.waiting)
	q.recentPeak = max(now, q.recentPeak-max(1, q.recentPeak/8))
	q.dispatch()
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
	q.ready.Broadcast()
	q.fill()
}

// retryPause is how long the group waits before it asks raft again during a
// transfer of leadership.
const retryPause = 10 * time.Millisecond
