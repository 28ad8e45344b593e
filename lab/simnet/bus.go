package simnet

import (
	"container/heap"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"math/rand/v2"
	"sync"
	"testing/synctest"
	"time"
)

// Bus queues the events of a simulation and runs them one at a time, each when every other goroutine of the bubble is
// blocked. Events that are due at the same time therefore run in an order that does not depend on the Go scheduler.
type Bus struct {
	began time.Time
	trace io.Writer
	added chan struct{}
	ended chan struct{}

	mu      sync.Mutex
	waiting events
	// sleeps is the time, relative to began, until which Run sleeps. It is 0 while Run is awake.
	sleeps time.Duration
}

// event is a function that the bus calls at a simulated time. The function must not block.
type event struct {
	due         time.Duration // since the bus began
	order       uint64        // breaks ties between events that are due at the same time
	where, what string
	do          func()
}

// events is a heap with the earliest event first.
type events []*event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].due < e[j].due || e[i].due == e[j].due && e[i].order < e[j].order
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(*event)) }
func (e *events) Pop() any {
	last := len(*e) - 1
	popped := (*e)[last]
	(*e)[last] = nil
	*e = (*e)[:last]
	return popped
}

// NewBus returns a bus whose time starts now. If trace is set, the bus writes a line to it for each event.
func NewBus(trace io.Writer) *Bus {
	return &Bus{began: time.Now(), trace: trace, added: make(chan struct{}, 1), ended: make(chan struct{})}
}

// Rand returns the random number generator of a named source of events. Each source has its own, so that its numbers do
// not depend on when other sources draw theirs.
func Rand(seed uint64, source string) *rand.Rand {
	h := fnv.New64a()
	_, _ = io.WriteString(h, source)
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// UpTo returns a random duration between 0 and limit, inclusive.
func UpTo(r *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(limit) + 1))
}

// Now returns the simulated time since the bus was created.
func (b *Bus) Now() time.Duration { return time.Since(b.began) }

// After schedules do to run after d. Among events that are due at the same time, the lowest order runs first. The
// arguments where and what name the event in the trace. The function must not block.
func (b *Bus) After(d time.Duration, order uint64, where, what string, do func()) {
	e := &event{b.Now() + d, order, where, what, do}
	b.mu.Lock()
	heap.Push(&b.waiting, e)
	wake := e.due < b.sleeps
	b.mu.Unlock()
	if wake {
		signal(b.added)
	}
}

// Pause blocks the caller until an event scheduled as by After has run.
func (b *Bus) Pause(d time.Duration, order uint64, where, what string) {
	turn := make(chan struct{})
	b.After(d, order, where, what, func() { close(turn) })
	<-turn
}

// Run runs events until the bus is closed. No other goroutine of the bubble may call synctest.Wait.
func (b *Bus) Run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		synctest.Wait()
		b.mu.Lock()
		now := b.Now()
		if len(b.waiting) > 0 && b.waiting[0].due <= now {
			e := heap.Pop(&b.waiting).(*event)
			b.sleeps = 0
			b.mu.Unlock()
			if b.trace != nil {
				_, _ = fmt.Fprintln(b.trace, now, e.where, e.what)
			}
			e.do()
			continue
		}
		if len(b.waiting) > 0 {
			b.sleeps = b.waiting[0].due
			timer.Reset(b.sleeps - now)
		} else {
			b.sleeps = math.MaxInt64
			timer.Stop()
		}
		b.mu.Unlock()
		select {
		case <-timer.C:
		case <-b.added:
		case <-b.ended:
			return
		}
	}
}

// Close stops Run. Events that are still queued are dropped.
func (b *Bus) Close() { close(b.ended) }

// Done returns a channel that Close closes.
func (b *Bus) Done() <-chan struct{} { return b.ended }
