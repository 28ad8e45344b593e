package edge

import (
	"context"
	"slices"
	"sync"
	"time"
)

// class determines how early a request is shed under overload. Health checks and admin requests bypass the gate.
type class uint8

// The classes, in the order in which they are shed. Writes wait in a queue before they reach the gate (writeAdmission).
// At the gate they compete equally with linearizable reads, so that a flood of reads cannot starve them.
const (
	// classWrite is for transactions.
	classWrite class = iota
	// classRead is for linearizable reads and searches.
	classRead
	// classBounded is for reads that may be stale, which even an isolated node can serve.
	classBounded
)

// String returns the metric label of the class.
func (c class) String() string { return [...]string{"write", "read", "bounded"}[c] }

// The fractions of the limit that classes may fill. Writes stuck on a slow disk leave capacity for reads, and requests
// that wait for a leader leave capacity for stale reads.
const (
	writeEighths  = 6 // for all writes
	leaderEighths = 7 // writes and linearizable reads enter only below this total
)

const (
	// gateInterval is the time between adjustments of the limit.
	gateInterval = 250 * time.Millisecond
	// minGateLimit is the minimum limit, unless Limits.Concurrent is lower.
	minGateLimit = 64
	// minLimitBesideWrites replaces minGateLimit while more writes are rejected by their queue than reads arrive.
	// Rejecting the excess can keep the cores contended by itself, and shedding reads would not relieve them.
	minLimitBesideWrites = 512
)

// gate limits concurrent requests. The limit falls while goroutines wait too long for a core, and recovers afterwards.
// Raft's heartbeats wait in the same run queue, so requests must be shed before those are late. Request latency would
// be a worse signal, because it also rises when a leader is lost or distant.
//
// As in CoDel, only a sustained delay counts: two consecutive intervals. Applications share the permits as described at
// flow.
type gate struct {
	maxLimit int
	wait     time.Duration        // the target scheduling latency
	coreWait func() time.Duration // the latency since the previous call
	adjusted func(limit int, wait time.Duration)
	weightOf func(application string) float64 // nil for equal weights

	mu       sync.Mutex
	limit    int
	inside   [3]int // by class
	arrived  [3]int // calls of enter in this interval, by class
	excess   int    // writes that their queue rejected in this interval
	flows    map[string]*flow
	sequence uint64     // the sequence number of the last waiter
	queued   []*flow    // flows with waiters
	level    [3]float64 // the fair share in each pool
	set      time.Time
	before   time.Duration // the latency at the last adjustment
}

// waiter is a request that waits for a permit.
type waiter struct {
	class    class
	sequence uint64
	in       chan struct{}
}

func newGate(l Limits, coreWait func() time.Duration, adjusted func(int, time.Duration)) *gate {
	adjusted(l.Concurrent, 0)
	return &gate{
		maxLimit: l.Concurrent, wait: l.CoreWait, coreWait: coreWait, adjusted: adjusted, limit: l.Concurrent,
		flows: map[string]*flow{}, level: unshared(),
	}
}

// enter takes a permit, which leave returns. It fails immediately with ErrTooManyCalls if there is none, because
// queueing would only add latency.
func (g *gate) enter(c class, name string) (*flow, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.adjust(time.Now())
	g.arrived[c]++
	f := g.flow(name)
	if !g.hasRoom(c) || !f.fits(c, g.level) {
		f.refused[c]++
		return nil, ErrTooManyCalls
	}
	g.occupy(f, c)
	return f, nil
}

// rejects reports whether enter would fail, and takes no permit. A rejected request counts as if it had called enter.
func (g *gate) rejects(c class, name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.adjust(time.Now())
	f := g.flow(name)
	if g.hasRoom(c) && f.fits(c, g.level) {
		return false
	}
	g.arrived[c]++
	f.refused[c]++
	return true
}

// noteExcess records that a write was rejected before it reached the gate.
func (g *gate) noteExcess() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.excess++
}

// full reports whether the class has filled its pool. It ignores the applications' shares.
func (g *gate) full(c class) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.hasRoom(c)
}

// move transfers a permit to the authenticated application. If that has used up its share, move changes nothing and
// returns ErrTooManyCalls.
func (g *gate) move(c class, from *flow, name string) (*flow, error) {
	if from.name == name {
		return from, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	to := g.flow(name)
	if !to.fits(c, g.level) {
		to.refused[c]++
		return from, ErrTooManyCalls
	}
	from.inside[c]--
	g.inside[c]--
	g.occupy(to, c)
	g.serve()
	return to, nil
}

// release ends a request that held the given number of permits.
func (g *gate) release(f *flow, c class, places int) {
	g.inside[c] -= places
	f.inside[c] -= places
}

// occupy takes one permit for a flow.
func (g *gate) occupy(f *flow, c class) {
	g.inside[c]++
	f.inside[c]++
	f.peak[c] = max(f.peak[c], f.inside[c])
}

// queue waits for a permit, or returns the context's error.
func (g *gate) queue(ctx context.Context, c class, name string) (*flow, error) {
	g.mu.Lock()
	g.adjust(time.Now())
	f := g.flow(name)
	if len(f.waiting[c]) == 0 && g.hasRoom(c) && f.fits(c, g.level) {
		g.occupy(f, c)
		g.mu.Unlock()
		return f, nil
	}
	g.sequence++
	w := waiter{c, g.sequence, make(chan struct{})}
	if !f.waits() {
		g.queued = append(g.queued, f)
	}
	f.waiting[c] = append(f.waiting[c], w)
	g.mu.Unlock()
	select {
	case <-w.in:
		return f, nil
	case <-ctx.Done():
		g.abandon(f, w)
		return nil, ctx.Err()
	}
}

// queueSome waits for one permit, and takes up to most if they are free. Waiting for all of them could deadlock.
func (g *gate) queueSome(ctx context.Context, c class, name string, most int) (f *flow, taken int, err error) {
	if f, err = g.queue(ctx, c, name); err != nil {
		return nil, 0, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for taken = 1; taken < most && g.hasRoom(c) && f.fits(c, g.level); taken++ {
		g.occupy(f, c)
	}
	return f, taken, nil
}

// abandon cancels a wait, and passes on the permit if one was granted in the meantime.
func (g *gate) abandon(f *flow, w waiter) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(f.waiting[w.class], w); i >= 0 {
		f.waiting[w.class] = slices.Delete(f.waiting[w.class], i, i+1)
		g.dequeueFlow(f)
	} else {
		g.release(f, w.class, 1)
	}
	g.serve()
}

// dequeueFlow removes a flow from the waiting list if it has no waiters.
func (g *gate) dequeueFlow(f *flow) {
	if !f.waits() {
		g.queued = slices.DeleteFunc(g.queued, func(other *flow) bool { return other == f })
	}
}

// leave returns the permit of a request.
func (g *gate) leave(c class, f *flow) { g.leaveSome(c, f, 1) }

// leaveSome returns the permits from one call of queueSome.
func (g *gate) leaveSome(c class, f *flow, places int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.release(f, c, places)
	g.serve()
}

// serve admits waiters, always from the flow that uses the least of its share.
func (g *gate) serve() {
	for {
		var from *flow
		var next waiter
		for _, f := range g.queued {
			if w, ok := g.first(f); ok && (from == nil || f.load() < from.load()) {
				from, next = f, w
			}
		}
		if from == nil {
			return
		}
		g.occupy(from, next.class)
		close(next.in)
		from.waiting[next.class] = from.waiting[next.class][1:]
		g.dequeueFlow(from)
	}
}

// first returns a flow's oldest admissible waiter. Each class has its own queue, so a blocked class does not hold up
// the others.
func (g *gate) first(f *flow) (next waiter, ok bool) {
	for c, line := range f.waiting {
		if len(line) > 0 && (!ok || line[0].sequence < next.sequence) && g.hasRoom(class(c)) && f.fits(class(c), g.level) {
			next, ok = line[0], true
		}
	}
	return next, ok
}

// hasRoom reports whether the class has a free permit. An empty gate always has one, so no waiter can wait for ever.
func (g *gate) hasRoom(c class) bool {
	switch inside := g.total(); c {
	case classBounded:
		return inside < g.bound(int(classBounded))
	case classRead:
		return inside < g.bound(int(classRead))
	default:
		return inside < g.bound(int(classRead)) && g.inside[classWrite] < g.bound(int(classWrite))
	}
}

// bound returns the size of a pool. The three nested pools hold writes, writes and linearizable reads, and all
// requests.
func (g *gate) bound(pool int) int {
	return max(1, g.limit*[...]int{writeEighths, leaderEighths, 8}[pool]/8)
}

func (g *gate) total() int {
	return g.inside[classWrite] + g.inside[classRead] + g.inside[classBounded]
}

// adjust updates the limit once per interval: to three quarters of the requests in progress under sustained delay, and
// otherwise up by an eighth. Requests drive it, so an idle node needs no timer.
func (g *gate) adjust(now time.Time) {
	if now.Sub(g.set) < gateInterval {
		return
	}
	wait := g.coreWait()
	standing := min(wait, g.before)
	g.set, g.before = now, wait
	if standing > g.wait {
		g.limit = max(min(minGateLimit, g.maxLimit), min(g.limit, g.total())*3/4)
	} else {
		g.limit = min(g.maxLimit, g.limit+g.limit/8+1)
	}
	if g.excess > g.arrived[classRead]+g.arrived[classBounded] {
		g.limit = max(g.limit, min(minLimitBesideWrites, g.maxLimit))
	}
	g.arrived = [3]int{}
	g.excess = 0
	g.share()
	g.serve()
	g.adjusted(g.limit, wait)
}
