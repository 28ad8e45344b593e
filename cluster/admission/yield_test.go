package admission

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A large batch keeps its place, so that the parsed writes that wait for a core stay few.
func TestBatchKeepsItsPlaceWhileAWriteNeedsACore(t *testing.T) {
	propose := func(p *Place) { Yield(p.Context(context.Background())) }
	for _, test := range []struct {
		roundTrip time.Duration
		second    string // the state of the second write, after the first has finished
		held      int
	}{
		{20 * ms, "running", 1},
		{20 * ms, "proposed", 0},
		{20 * ms, "rejected", 0},
		{0, "proposed", 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			config := Config{RoundTrip: func() time.Duration { return test.roundTrip }}
			batches := busyQueue(1, config)
			single := busyQueue(2*floorDivisor, config)
			batch, _ := batches.Wait(t.Context(), "", 1)
			first, _ := single.Wait(batch.Context(t.Context()), "", 1)
			second, _ := single.Wait(batch.Context(t.Context()), "", 1)
			propose(first)
			propose(first) // as after a conflict
			first.Leave()
			switch test.second {
			case "proposed":
				propose(second)
			case "rejected":
				second.Leave()
				second = nil
			}
			if got := batches.held.Len(); got != test.held {
				t.Errorf("%+v: %d batches hold a place", test, got)
			}
			second.Leave()
			batch.Leave()
			if batches.held.Len() != 0 || batches.distant != 0 || single.distant != 0 {
				t.Errorf("%+v: %d places are held, and %d batches and %d writes are distant",
					test, batches.held.Len(), batches.distant, single.distant)
			}
		})
	}
}
