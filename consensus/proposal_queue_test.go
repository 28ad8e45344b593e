package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

func newTestQueue() *proposalQueue {
	return newProposalQueue(Config{}.withDefaults().Limits, systemClock{})
}

func pushed(t *testing.T, q *proposalQueue, n int) (waiters []*pending) {
	t.Helper()
	for range n {
		responses := make([]ProposalResult, 1)
		waiters = append(waiters, q.push([]Proposal{{Payload: []byte("p")}}, responses)...)
		if responses[0].Err != nil {
			t.Fatal(responses[0].Err)
		}
	}
	return waiters
}

// taken records an entry's size and how long it was delayed.
type taken struct {
	payloads int
	held     time.Duration
}

func takeSoon(q *proposalQueue) <-chan taken {
	done := make(chan taken, 1)
	go func() {
		began := time.Now()
		pack, _ := q.take(nil)
		done <- taken{len(pack), time.Since(began)}
	}()
	return done
}

// Sequential proposals are sent without delay.
func TestQueueDoesNotDelaySingleClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newTestQueue()
		for range 3 {
			pushed(t, q, 1)
			if got := <-takeSoon(q); got != (taken{1, 0}) {
				t.Errorf("took %+v", got)
			}
			q.complete(1, 2*time.Millisecond)
		}
	})
}

// After a large batch, the next entry waits for half as many proposals or half the flight time.
func TestQueueGathers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newTestQueue()
		const crowd, flight = 20, time.Millisecond
		pushed(t, q, crowd)
		if got := <-takeSoon(q); got != (taken{crowd, 0}) {
			t.Fatalf("took %+v", got)
		}
		q.complete(crowd, flight)

		pushed(t, q, 1)
		full := takeSoon(q)
		<-time.After(flight / 4)
		pushed(t, q, crowd/2-1)
		if got := <-full; got != (taken{crowd / 2, flight / 4}) {
			t.Errorf("took %+v, want half of the crowd as soon as it is there", got)
		}
		q.complete(crowd/2, flight)

		pushed(t, q, 1)
		if got := <-takeSoon(q); got != (taken{1, flight / lingerShare}) {
			t.Errorf("took %+v, want the one who came", got)
		}
		for range 100 {
			q.complete(1, flight)
		}
		q.inFlight = 0
		<-time.After(time.Second)
		pushed(t, q, 1)
		if got := <-takeSoon(q); got != (taken{1, 0}) {
			t.Errorf("took %+v long after the crowd had gone", got)
		}
	})
}

// Closing the queue wakes the gathering lane and fails the queued proposals.
func TestQueueIsClosedWhileItGathers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newTestQueue()
		q.complete(20, time.Millisecond)
		q.inFlight = 0
		waiter := pushed(t, q, 1)[0]
		done := takeSoon(q)
		synctest.Wait()
		q.close(ErrClosed)
		if got := <-done; got != (taken{}) {
			t.Errorf("took %+v", got)
		}
		if a := <-waiter.done; a.err != ErrClosed {
			t.Errorf("answered %v", a.err)
		}
	})
}

// If all proposals are withdrawn during gathering, the lane waits for another rather than sending an empty entry.
func TestQueueSendsNoEmptyEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newTestQueue()
		q.complete(20, time.Millisecond)
		q.inFlight = 0
		waiter := pushed(t, q, 1)[0]
		done := takeSoon(q)
		synctest.Wait()
		if !q.withdraw(waiter) {
			t.Fatal("it was taken along")
		}
		<-time.After(time.Second)
		pushed(t, q, 1)
		if got := <-done; got.payloads != 1 {
			t.Errorf("took %+v", got)
		}
		q.close(ErrClosed)
	})
}

// Proposals that do not fit go in the next entry, which is sent immediately if the nodes are distant.
func TestQueueSendsAllThatWaits(t *testing.T) {
	q := newTestQueue()
	q.complete(1, 20*time.Millisecond)
	q.inFlight, q.recentPeak = 0, 0
	beside := 0
	q.startExtraLane = func() { beside++ }
	entries := 4
	responses := make([]ProposalResult, entries*q.limits.BatchPayloads)
	q.push(make([]Proposal, len(responses)), responses)
	for begun := range entries {
		if beside != begun+1 {
			t.Fatalf("%d lanes were begun for %d entries", beside, begun+1)
		}
		q.tryTake(nil)
	}
	if len(q.waiting) > 0 || beside != entries {
		t.Errorf("%d wait; %d lanes for %d entries", len(q.waiting), beside, entries)
	}
}

// Entries are pipelined for a distant majority but not under CPU load, which slows most entries but not all.
func TestQueueKnowsFarFromBusy(t *testing.T) {
	for _, c := range []struct {
		name   string
		least  time.Duration
		beside bool
	}{{"far", 20 * time.Millisecond, true}, {"busy", time.Millisecond, false}} {
		t.Run(c.name, func(t *testing.T) {
			q := newTestQueue()
			for i := range 100 {
				took := 25 * time.Millisecond
				if i%16 == 0 {
					took = c.least
				}
				q.complete(1, took)
			}
			q.inFlight, q.recentPeak = 0, 0
			pushed(t, q, 1)
			if pack, ok := q.take(nil); !ok || len(pack) != 1 {
				t.Fatalf("took %d", len(pack))
			}
			pushed(t, q, 1)
			if pack, ok := q.tryTake(nil); ok != c.beside {
				t.Errorf("%d went out beside: %v", len(pack), ok)
			}
		})
	}
}

func TestSlowPipelineSendsFullerEntries(t *testing.T) {
	const distance = 20 * time.Millisecond
	for _, test := range []struct {
		excess      time.Duration
		least, most int // entries for 16 proposals
	}{{0, 16, 16}, {15 * time.Millisecond, 3, 4}, {50 * time.Millisecond, 1, 1}} {
		q := newTestQueue()
		for range 20 {
			q.complete(1, distance)
			q.complete(1, distance+test.excess)
		}
		q.inFlight = 0
		for range 16 {
			pushed(t, q, 1)
			q.tryTake(nil)
		}
		if q.inFlight < test.least || q.inFlight > test.most {
			t.Errorf("%+v: %d entries are in flight", test, q.inFlight)
		}
	}
}
