package candidates

import (
	"cmp"
	"context"
	"errors"
	"math/bits"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/shard/readtrace"
)

// The estimated CPU times of the steps of a search. Elapsed time would also count waits for the disk and for a core.
const (
	costSketch   = 10 * time.Nanosecond   // testing a cached sketch
	costPosting  = 250 * time.Nanosecond  // reading a posting
	costCheck    = time.Microsecond       // checking a document
	costDocument = 5 * time.Microsecond   // reading a document by its key
	costSegment  = 100 * time.Microsecond // searching a segment of the search index
)

const (
	// freeSearchWork is the work that a search may do without a slot. It is about the cost of the rest of its request.
	freeSearchWork = 300 * time.Microsecond
	// searchSlice is the work after which a search offers its slot to cheaper ones.
	searchSlice = 500 * time.Microsecond
	// maxWaitingSearches bounds the views and request permits that waiting searches hold.
	maxWaitingSearches = 512
)

// ErrBusy means that too many expensive searches are waiting.
var ErrBusy = errors.New("cluster: too many searches are waiting")

// Gate keeps expensive searches off some of a node's cores, so that a burst of them does not delay reads by key.
//
// The cost of a search is not known in advance. A search therefore starts at once, and needs a slot only when it has done
// freeSearchWork. Slots go to the searches that have done the least work, in classes that grow fourfold, so a search of a
// millisecond does not wait for one of a second. Within a class the oldest goes first, so that some searches finish under
// overload. If too many are waiting, the last in that order is rejected.
//
// The zero value is ready to use.
type Gate struct {
	mu       sync.Mutex
	running  int
	arrivals uint64
	waiting  []*Ticket // in the order in which they get slots
}

// Slots returns the number of expensive searches that may run at once.
func Slots(cores int) int { return max(1, cores*3/4) }

// Ticket accounts for the work of one search. The search's goroutine owns it, and does not change class or arrival
// while the ticket is in the gate's queue. A nil ticket never waits.
type Ticket struct {
	gate  *Gate
	slots int

	work, nextTurn time.Duration
	class          int
	arrival        uint64
	hasSlot        bool
	// admitted receives one value when the gate takes the ticket from its queue: true with a slot, or false to reject it.
	admitted chan bool
}

// Ticket returns the ticket for a new search, which must release it.
func (g *Gate) Ticket(slots int) *Ticket {
	return &Ticket{gate: g, slots: slots, nextTurn: freeSearchWork}
}

// spend records work, and waits for a slot if the search needs one. It returns ErrBusy or the context's error if
// the search must end.
func (t *Ticket) spend(ctx context.Context, work time.Duration) error {
	if t == nil {
		return nil
	}
	if t.work += work; t.work < t.nextTurn {
		return nil
	}
	t.nextTurn, t.class = t.work+searchSlice, bits.Len64(uint64(t.work/time.Millisecond))/2
	t.enqueue()
	if len(t.admitted) == 0 {
		defer readtrace.Begin(ctx, readtrace.SearchSlot).End()
	}
	select {
	case t.hasSlot = <-t.admitted:
	case <-ctx.Done():
		t.abandon()
	}
	if !t.hasSlot && ctx.Err() == nil {
		return ErrBusy
	}
	return ctx.Err()
}

// enqueue gives up the ticket's slot, if it has one, and queues it for the next. That may be the same slot again.
func (t *Ticket) enqueue() {
	g := t.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.admitted == nil {
		g.arrivals++
		t.arrival, t.admitted = g.arrivals, make(chan bool, 1)
	}
	at, _ := slices.BinarySearchFunc(g.waiting, t, func(a, b *Ticket) int {
		return cmp.Or(cmp.Compare(a.class, b.class), cmp.Compare(a.arrival, b.arrival))
	})
	g.waiting = slices.Insert(g.waiting, at, t)
	t.passSlot()
	if len(g.waiting) > maxWaitingSearches {
		g.dequeue(maxWaitingSearches, false)
	}
}

// abandon ends a wait. The gate may have admitted the ticket meanwhile.
func (t *Ticket) abandon() {
	g := t.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if at := slices.Index(g.waiting, t); at >= 0 {
		g.dequeue(at, false)
	}
	t.hasSlot = <-t.admitted
}

// Release gives up the ticket's slot, if it has one. Further work needs a slot again.
func (t *Ticket) Release() {
	if !t.hasSlot {
		return
	}
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	t.nextTurn = 0
	t.passSlot()
}

// passSlot frees the ticket's slot, if it has one, and admits waiting searches. The caller holds the gate's lock.
func (t *Ticket) passSlot() {
	g := t.gate
	if t.hasSlot {
		t.hasSlot = false
		g.running--
	}
	for ; g.running < t.slots && len(g.waiting) > 0; g.running++ {
		g.dequeue(0, true)
	}
}

// dequeue admits or rejects a waiting search. The caller holds g.mu.
func (g *Gate) dequeue(at int, admit bool) {
	g.waiting[at].admitted <- admit
	g.waiting = slices.Delete(g.waiting, at, at+1)
}
