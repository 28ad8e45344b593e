package edge

import (
	"context"
	"slices"
	"sync"
	"time"
)

// class says how early a call is shed when there is more to do than the node can.
// Health checks and the operator's calls have none: they do not pass the gate.
type class uint8

// The classes, in the order in which they are shed. Writes have a bound of their own (writeBound). Within it they compete
// equally with linearizable reads, so that a flood of reads cannot starve them.
const (
	// classWrite: decisions.
	classWrite class = iota
	// classRead: reads and searches that a leader has to be proved for.
	classRead
	// classBounded: reads that may be old. They need nobody else, so they are what a node
	// that is cut off or behind can still do.
	classBounded
)

// String is the class as a metric's label.
func (c class) String() string { return [...]string{"write", "read", "bounded"}[c] }

// The parts of the limit that a class may not fill, so that calls which are stuck never
// hold all of it: writes behind a slow disk leave room for reads, and both, without a
// leader, for reads that need none.
const (
	writeEighths  = 6 // for all writes
	leaderEighths = 7 // for writes and linearizable reads, with whatever else is inside
)

// The rhythm of the limit.
const (
	// gateInterval is how often it is set.
	gateInterval = 250 * time.Millisecond
	// gateLeast is what it never falls below, unless Limits.Concurrent does.
	gateLeast = 64
)

// gate bounds the calls in progress. The bound falls while goroutines wait too long for
// a core and grows again when they no longer do. That wait is the age of the one
// queue in which all of a node's work stands, raft's heartbeats with it: calls have to
// be refused before those are late. The time that calls take was the other
// candidate and says less: it grows as well when a leader is lost or a data centre is
// far, and a read that is slow only to get a core does not show it.
//
// As in CoDel it is a wait that stands which counts, not one burst: two intervals on end.
//
// What there is of places is shared by applications: see flow.
type gate struct {
	most     int
	wait     time.Duration        // what goroutines may wait for a core
	coreWait func() time.Duration // what they do wait, since the last call of it
	adjusted func(limit int, wait time.Duration)
	weightOf func(application string) float64 // nil: all alike

	mu     sync.Mutex
	limit  int
	writes writeBound
	inside [3]int // by class
	flows  map[string]*flow
	came   uint64     // how many have waited
	lines  []*flow    // those in which somebody waits
	level  [3]float64 // of each pool: see share
	set    time.Time
	before time.Duration // what coreWait said then
}

// waiter is a call that waits for its place.
type waiter struct {
	class class
	came  uint64
	in    chan struct{}
}

func newGate(l Limits, coreWait func() time.Duration, adjusted func(int, time.Duration)) *gate {
	adjusted(l.Concurrent, 0)
	return &gate{
		most: l.Concurrent, wait: l.CoreWait, coreWait: coreWait, adjusted: adjusted, limit: l.Concurrent,
		flows: map[string]*flow{}, level: unshared(),
	}
}

// enter takes a place, which the flow's leave gives back, or returns ErrTooManyCalls at
// once: a call that waited here would be answered late, and the next one later.
func (g *gate) enter(c class, name string) (*flow, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.adjust(time.Now())
	f := g.flow(name)
	if !g.admits(c) || !f.fits(c, g.level) {
		f.refused[c]++
		return nil, ErrTooManyCalls
	}
	g.let(f, c)
	return f, nil
}

// full reports whether the class has filled its pool. It ignores the bound on writes, because it is asked before a
// request with a body is known to be a write.
func (g *gate) full(c class) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.hasRoom(c)
}

// move has a call that is inside count for who turned out to call, or returns
// ErrTooManyCalls when that one has its share already; then nothing has changed.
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

// let admits a request.
func (g *gate) let(f *flow, c class) {
	if c == classWrite {
		g.writes.begin()
	}
	g.occupy(f, c)
}

// release ends a request that held the given number of places.
func (g *gate) release(f *flow, c class, places int) {
	if c == classWrite {
		g.writes.end()
	}
	g.inside[c] -= places
	f.inside[c] -= places
}

// occupy takes one place for a flow.
func (g *gate) occupy(f *flow, c class) {
	g.inside[c]++
	f.inside[c]++
	f.peak[c] = max(f.peak[c], f.inside[c])
}

// queue takes a place when there is one, or returns the context's error.
func (g *gate) queue(ctx context.Context, c class, name string) (*flow, error) {
	g.mu.Lock()
	g.adjust(time.Now())
	f := g.flow(name)
	if len(f.waiting[c]) == 0 && g.admits(c) && f.fits(c, g.level) {
		g.let(f, c)
		g.mu.Unlock()
		return f, nil
	}
	g.came++
	w := waiter{c, g.came, make(chan struct{})}
	if !f.waits() {
		g.lines = append(g.lines, f)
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

// queueSome is queue for so many calls of one flow: it waits for one place and takes as many
// more as there are. Who waited for all of them could wait for another who does the same.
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

// abandon ends a wait; when a place was given meanwhile, the next in line has it.
func (g *gate) abandon(f *flow, w waiter) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(f.waiting[w.class], w); i >= 0 {
		f.waiting[w.class] = slices.Delete(f.waiting[w.class], i, i+1)
		g.unline(f)
	} else {
		g.release(f, w.class, 1)
	}
	g.serve()
}

// unline takes a flow in which nobody waits any longer out of the lines.
func (g *gate) unline(f *flow) {
	if !f.waits() {
		g.lines = slices.DeleteFunc(g.lines, func(other *flow) bool { return other == f })
	}
}

// leave returns the place of a request.
func (g *gate) leave(c class, f *flow) { g.leaveSome(c, f, 1) }

// leaveSome returns the places that one call of queueSome took. They count as one write against the bound on writes,
// so that a load does not use it up.
func (g *gate) leaveSome(c class, f *flow, places int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.release(f, c, places)
	g.serve()
}

// serve lets in who waits: of the flow that has least of its share, the first that came of
// those for whose class there is a place.
func (g *gate) serve() {
	for {
		var from *flow
		var next waiter
		for _, f := range g.lines {
			if w, ok := g.first(f); ok && (from == nil || f.load() < from.load()) {
				from, next = f, w
			}
		}
		if from == nil {
			return
		}
		g.let(from, next.class)
		close(next.in)
		from.waiting[next.class] = from.waiting[next.class][1:]
		g.unline(from)
	}
}

// first is who may come in next of a flow. Each class has a line of its own: calls that are
// stuck keep out only those of their kind.
func (g *gate) first(f *flow) (next waiter, ok bool) {
	for c, line := range f.waiting {
		if len(line) > 0 && (!ok || line[0].came < next.came) && g.admits(class(c)) && f.fits(class(c), g.level) {
			next, ok = line[0], true
		}
	}
	return next, ok
}

// admits reports whether a request of the class may enter.
func (g *gate) admits(c class) bool { return g.hasRoom(c) && (c != classWrite || g.writes.admits()) }

// hasRoom reports whether the class has a free place. An empty gate always has one, so no waiter can wait for ever.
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

// bound is how many calls a pool holds: that of writes, that of writes and linearizable
// reads, that of all.
func (g *gate) bound(pool int) int {
	return max(1, g.limit*[...]int{writeEighths, leaderEighths, 8}[pool]/8)
}

func (g *gate) total() int {
	return g.inside[classWrite] + g.inside[classRead] + g.inside[classBounded]
}

// adjust sets the limit, once an interval: to three quarters of what is inside while
// the wait stands, and an eighth up when it does not. Calls drive it, so that a
// node with none has no timer.
func (g *gate) adjust(now time.Time) {
	if now.Sub(g.set) < gateInterval {
		return
	}
	wait := g.coreWait()
	standing := min(wait, g.before)
	g.writes.adjust(now, now.Sub(g.set), wait)
	g.set, g.before = now, wait
	// While excess writes drain, lowering the limit would only reject reads.
	draining := g.writes.limit > 0 && g.writes.inProgress > g.writes.limit && g.writes.inProgress > g.total()/2
	if standing > g.wait && !draining {
		g.limit = max(min(gateLeast, g.most), min(g.limit, g.total())*3/4)
	} else {
		g.limit = min(g.most, g.limit+g.limit/8+1)
	}
	g.share()
	g.serve()
	g.adjusted(g.limit, wait)
}
