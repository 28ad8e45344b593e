package edge

import (
	"context"
	"slices"
	"sync"
	"time"
)

// readClasses is the number of classes that pass the gate.
const readClasses = int(classWrite)

// classCounts holds a count for each of those classes.
type classCounts [readClasses]int

const (
	// leaderEighths is the part of the limit below which linearizable reads enter, so that those that wait for a leader
	// leave room for stale reads.
	leaderEighths = 7
	// gateInterval is the time between adjustments of the limit.
	gateInterval = 250 * time.Millisecond
	// minGateLimit is the minimum limit, unless Limits.Concurrent is lower.
	minGateLimit = 64
)

// gate limits concurrent reads. The limit falls while goroutines wait too long for a core, and recovers afterwards.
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
	inside   classCounts // by class
	flows    map[string]*flow
	sequence uint64               // the sequence number of the last waiter
	queued   []*flow              // flows with waiters
	level    [readClasses]float64 // the fair share in each pool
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
	f := g.flow(name)
	if !g.hasRoom(c) || !f.fits(c, g.level) {
		f.refused[c]++
		return nil, ErrTooManyCalls
	}
	g.occupy(f, c)
	return f, nil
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
	g.release(from, c)
	g.occupy(to, c)
	g.serve()
	return to, nil
}

// release returns one permit of a flow.
func (g *gate) release(f *flow, c class) {
	g.inside[c]--
	f.inside[c]--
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

// abandon cancels a wait, and passes on the permit if one was granted in the meantime.
func (g *gate) abandon(f *flow, w waiter) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(f.waiting[w.class], w); i >= 0 {
		f.waiting[w.class] = slices.Delete(f.waiting[w.class], i, i+1)
		g.dequeueFlow(f)
	} else {
		g.release(f, w.class)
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
func (g *gate) leave(c class, f *flow) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.release(f, c)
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
func (g *gate) hasRoom(c class) bool { return g.total() < g.bound(c) }

// bound returns the size of a class's pool. That of stale reads includes that of linearizable ones.
func (g *gate) bound(c class) int {
	if c == classBounded {
		return g.limit
	}
	return max(1, g.limit*leaderEighths/8)
}

func (g *gate) total() int { return g.inside[classRead] + g.inside[classBounded] }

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
	g.share()
	g.serve()
	g.adjusted(g.limit, wait)
}
