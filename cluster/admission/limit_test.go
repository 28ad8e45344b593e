package admission

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// One node takes all 3,500 messages a second as writes, each of which needs three round trips.
func TestIdleCoresAdmitTheNationalRateAtAnyDistance(t *testing.T) {
	const perSecond, roundTrip = 3500, 150 * ms
	synctest.Test(t, func(t *testing.T) {
		q := New(Config{
			Places: func() int { return 16 }, Stall: 250 * ms, RoundTrip: func() time.Duration { return roundTrip },
		})
		var all sync.WaitGroup
		var held atomic.Int64
		for range 5 * perSecond {
			time.Sleep(time.Second / perSecond)
			all.Go(func() {
				began := time.Now()
				p, err := q.Enter(t.Context(), "")
				if err != nil || time.Since(began) > 3*interval {
					held.Add(1)
				}
				Yield(p.Context(t.Context()))
				time.Sleep(3 * roundTrip)
				p.Leave()
			})
		}
		all.Wait()
		if held.Load() > 0 {
			t.Errorf("%d writes were rejected or delayed", held.Load())
		}
	})
}

// The model has one core, on which the writes are applied after a round trip. Their backlog delays every lease.
func TestBacklogStaysShortAtAnyCost(t *testing.T) {
	const roundTrip = 70 * ms
	const limit = 2*roundTrip + 100*ms // the spare round trips, and the floor of eight expensive writes
	for _, cost := range []time.Duration{ms, 12 * ms} {
		synctest.Test(t, func(t *testing.T) {
			q := busyQueue(16, Config{RoundTrip: func() time.Duration { return roundTrip }})
			core := make(chan struct{}, 1)
			var longest time.Duration
			done, _ := closedLoopWith(q, map[string]int{"": 600}, 20*time.Second, func(ctx context.Context) {
				Yield(ctx)
				time.Sleep(roundTrip)
				began := time.Now()
				core <- struct{}{}
				longest = max(longest, time.Since(began))
				time.Sleep(cost)
				<-core
			})
			if busy := time.Duration(done[""]) * cost; longest > limit || busy < 18*time.Second {
				t.Errorf("writes of %v: the backlog reached %v, and the core worked for %v", cost, longest, busy)
			}
		})
	}
}

func TestStalledWritesAreBoundedAndLeaveOthersRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := New(Config{Places: func() int { return 8 }, Size: 64, Stall: 50 * ms})
		fill := func(client string) (started int) {
			for ; started < 100; started++ {
				if _, err := q.Enter(t.Context(), client); errors.Is(err, ErrFull) {
					break
				}
			}
			return started
		}
		if got := fill("flood"); got != 56 {
			t.Fatalf("%d writes started, want seven eighths of the size", got)
		}
		anonymous, err := q.Enter(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		if anonymous.Move("flood") || !anonymous.Move("other") {
			t.Error("a write must move to an idle client, and not to one that has used up its share")
		}
		if got := fill("other"); got != 7 || fill("third") != 0 || len(q.clients) != 2 {
			t.Errorf("%d more writes started; %d of %d clients are in progress", got, q.load.all, len(q.clients))
		}
	})
}
