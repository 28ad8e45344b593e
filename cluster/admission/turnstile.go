package admission

import (
	"runtime"
	"sync"
)

// Turnstile keeps a burst of requests out of Go's run queue. Each goroutine passes it before it does any work, and only
// a few may pass in each round of the run queue. The others are parked, so whatever else becomes runnable, such as a
// heartbeat, waits for those few instead of thousands. While the cores keep up, a round is over at once and no
// goroutine waits.
//
// A round ends when a goroutine that has yielded runs again, because a yield puts it at the end of the queue. That
// goroutine exists only while the turnstile is busy. A Turnstile is safe for concurrent use.
type Turnstile struct {
	perRound int

	mu      sync.Mutex
	passed  int             // in this round
	waiting []chan struct{} // oldest first
	turning bool            // set while a goroutine runs turn
}

// NewTurnstile returns a turnstile through which the given number of goroutines may pass in each round.
func NewTurnstile(perRound int) *Turnstile { return &Turnstile{perRound: max(1, perRound)} }

// Pass returns when the caller may continue. It waits only for the goroutines that are runnable or ahead of it.
func (t *Turnstile) Pass() {
	if released := t.arrive(); released != nil {
		<-released
	}
}

// arrive returns nil if the caller may pass at once.
func (t *Turnstile) arrive() (released chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.passed < t.perRound {
		t.passed++
	} else {
		released = make(chan struct{})
		t.waiting = append(t.waiting, released)
	}
	if !t.turning && 2*t.passed >= t.perRound { // early, so that the round usually ends before it is full
		t.turning = true
		go t.turn()
	}
	return released
}

func (t *Turnstile) turn() {
	for more := true; more; more = t.nextRound() {
		runtime.Gosched()
	}
}

// nextRound releases the oldest waiters, and reports whether there were any.
func (t *Turnstile) nextRound() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.passed = min(len(t.waiting), t.perRound)
	for _, released := range t.waiting[:t.passed] {
		close(released)
	}
	t.waiting = t.waiting[t.passed:]
	t.turning = t.passed > 0
	return t.turning
}
