package candidates

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/shard/readtrace"
)

// simulatedCores runs work on a fixed number of cores, in simulated time and in order of arrival.
type simulatedCores chan struct{}

func (c simulatedCores) run(work time.Duration) {
	c <- struct{}{}
	<-time.NewTimer(work).C
	<-c
}

// search does the given work through the gate, and returns how long that took.
func (c simulatedCores) search(ctx context.Context, g *Gate, work time.Duration) (time.Duration, error) {
	const step = 100 * time.Microsecond
	began, ticket := time.Now(), g.Ticket(Slots(cap(c)))
	defer ticket.Release()
	for ; work > 0; work -= step {
		if err := ticket.spend(ctx, step); err != nil {
			return 0, err
		}
		c.run(step)
	}
	return time.Since(began), nil
}

func TestABurstOfSearchesDelaysNoCheapRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate Gate
		var burst sync.WaitGroup
		cores := make(simulatedCores, 2)
		for range 50 {
			burst.Go(func() {
				if _, err := cores.search(t.Context(), &gate, 20*time.Millisecond); err != nil {
					t.Error(err)
				}
			})
		}
		<-time.NewTimer(200 * time.Millisecond).C
		for work, limit := range map[time.Duration]time.Duration{
			200 * time.Microsecond: 200 * time.Microsecond, // needs no slot, like a read by key
			time.Millisecond:       time.Millisecond + searchSlice,
		} {
			if took, err := cores.search(t.Context(), &gate, work); err != nil || took > limit {
				t.Errorf("%v of work took %v, %v; want at most %v", work, took, err, limit)
			}
		}
		burst.Wait()
		if gate.running != 0 || len(gate.waiting) != 0 {
			t.Errorf("%d slots are held and %d searches wait afterwards", gate.running, len(gate.waiting))
		}
	})
}

func TestAFullSearchQueueRejectsTheMostExpensive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate Gate
		ctx, cancel := context.WithCancel(t.Context())
		holder := gate.Ticket(1)
		if err := holder.spend(ctx, time.Second); err != nil {
			t.Fatal(err)
		}
		results := make([]error, maxWaitingSearches+1)
		for i := range results {
			work := time.Millisecond
			if i == 7 {
				work = time.Second
			}
			go func() {
				ticket := gate.Ticket(1)
				defer ticket.Release()
				results[i] = ticket.spend(ctx, work)
			}()
			synctest.Wait()
		}
		cancel()
		holder.Release() // admits searches that are abandoning their wait
		synctest.Wait()
		for i, err := range results {
			if errors.Is(err, ErrBusy) != (i == 7) || errors.Is(err, context.Canceled) == (i == 7) {
				t.Errorf("search %d: %v", i, err)
			}
		}
		if gate.running != 0 || len(gate.waiting) != 0 {
			t.Errorf("%d slots are held and %d searches wait afterwards", gate.running, len(gate.waiting))
		}
	})
}

func TestWaitForASlotIsTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate Gate
		first, second, trace := gate.Ticket(1), gate.Ticket(1), readtrace.New(t.Context())
		time.AfterFunc(time.Second, func() {
			synctest.Wait()
			first.Release()
		})
		for _, ticket := range []*Ticket{first, second} {
			if err := ticket.spend(trace, freeSearchWork); err != nil {
				t.Fatal(err)
			}
		}
		if b := trace.Breakdown(time.Minute); b.Of(readtrace.SearchSlot) != time.Second {
			t.Errorf("got %v", b)
		}
	})
}
