package simulation

import (
	"container/heap"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"sync"
	"testing/synctest"
	"time"
)

// bus holds back all that happens between machines and on their disks, and releases it one event at a time, each when
// nothing else in the bubble can run. So events that are due at the same moment take place in the order that the seed
// says, however the scheduler ran what caused them.
type bus struct {
	began time.Time
	trace io.Writer // gets a line for each event; nil for none
	added chan struct{}
	ended chan struct{}

	mu      sync.Mutex
	waiting events
	// sleeps is until when the bus sleeps, since it began; 0 while it is awake.
	sleeps time.Duration
}

// event is something that happens at a moment. do must not block.
type event struct {
	due         time.Duration // since the bus began
	order       uint64        // among those that are due at once
	where, what string
	do          func()
}

// events is a heap: the next one is at the front.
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

func newBus(trace io.Writer) *bus {
	return &bus{began: time.Now(), trace: trace, added: make(chan struct{}, 1), ended: make(chan struct{})}
}

// dice are drawn by one source of events only, so that what one machine draws does not depend on when others do.
func dice(seed uint64, source string) *rand.Rand {
	h := fnv.New64a()
	_, _ = io.WriteString(h, source)
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// upTo draws a duration from 0 to most.
func upTo(dice *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(dice.Int64N(int64(most) + 1))
}

// oneOf draws one of the choices.
func oneOf[T any](dice *rand.Rand, choices ...T) T { return choices[dice.IntN(len(choices))] }

// now is the simulated time since the bus began.
func (b *bus) now() time.Duration { return time.Since(b.began) }

// after has something happen after a time, at the earliest.
func (b *bus) after(d time.Duration, order uint64, where, what string, do func()) {
	e := &event{b.now() + d, order, where, what, do}
	b.mu.Lock()
	heap.Push(&b.waiting, e)
	wake := e.due < b.sleeps
	b.mu.Unlock()
	if wake {
		signal(b.added)
	}
}

// pause returns after a time, when it is the caller's turn.
func (b *bus) pause(d time.Duration, order uint64, where, what string) {
	turn := make(chan struct{})
	b.after(d, order, where, what, func() { close(turn) })
	<-turn
}

// run releases events until the bus is closed. No other goroutine of the bubble may call synctest.Wait.
func (b *bus) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		synctest.Wait()
		b.mu.Lock()
		now := b.now()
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
		if b.sleeps = now + time.Hour; len(b.waiting) > 0 {
			b.sleeps = b.waiting[0].due
		}
		timer.Reset(b.sleeps - now)
		b.mu.Unlock()
		select {
		case <-timer.C:
		case <-b.added:
		case <-b.ended:
			return
		}
	}
}

func (b *bus) close() { close(b.ended) }
