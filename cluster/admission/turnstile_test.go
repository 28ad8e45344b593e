package admission

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// On one core, a goroutine that becomes runnable after a burst waits for only a few of its requests.
func TestBurstStaysOutOfTheRunQueue(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const burst, perRound = 4000, 8
	turnstile, arrived := NewTurnstile(perRound), make(chan struct{})
	var ready, all sync.WaitGroup
	var served atomic.Int64
	for range burst {
		ready.Add(1)
		all.Go(func() {
			ready.Done()
			<-arrived
			turnstile.Pass()
			served.Add(1)
		})
	}
	ready.Wait()
	close(arrived)
	for range 4 { // each hop of a heartbeat goes to the end of the run queue
		runtime.Gosched()
	}
	if before := served.Load(); before > burst/4 {
		t.Errorf("%d requests were served before the heartbeat", before)
	}
	all.Wait()
}

func TestRoundsReleaseTheOldest(t *testing.T) {
	turnstile := NewTurnstile(2)
	turnstile.turning = true // the test ends the rounds
	for i := range 2 {
		if turnstile.arrive() != nil {
			t.Fatalf("arrival %d has to wait", i)
		}
	}
	waiting := []chan struct{}{turnstile.arrive(), turnstile.arrive(), turnstile.arrive()}
	for round, want := range []int{2, 3, 3} {
		if more := turnstile.nextRound(); more != (round < 2) {
			t.Errorf("round %d: more is %t", round, more)
		}
		for i, released := range waiting {
			select {
			case <-released:
				if i >= want {
					t.Errorf("round %d released arrival %d", round, i)
				}
			default:
				if i < want {
					t.Errorf("round %d kept arrival %d", round, i)
				}
			}
		}
	}
}
