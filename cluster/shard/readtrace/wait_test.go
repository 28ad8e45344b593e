package readtrace

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

func TestWaitsDivideARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trace, began := New(t.Context()), time.Now()
		time.Sleep(3 * ms)
		trace.Since(Admission, began)

		outer := Begin(trace, Confirmation)
		time.Sleep(10 * ms)
		inner := Begin(trace, CatchUp)
		time.Sleep(20 * ms)
		inner.Reassign(Disk, 15*ms)
		inner.End()
		outer.EndFor("n2")

		failed := Begin(trace, Confirmation)
		time.Sleep(7 * ms)
		failed.Reassign(Election, All)
		failed.End()

		first, second := Begin(trace, Peer), Begin(trace, Peer)
		time.Sleep(8 * ms)
		first.Explain(&Times{Conflict: 6 * ms})
		first.EndFor("n3")
		second.Explain(&Times{Store: 6 * ms})
		second.EndFor("n4")

		time.Sleep(5 * ms)
		trace.AddReadTime(4 * ms)
		want := Breakdown{
			Local: Times{
				Admission: 3 * ms, Confirmation: 10 * ms, CatchUp: 5 * ms, Disk: 15 * ms, Election: 7 * ms,
				Store: 4 * ms, Unaccounted: ms,
			},
			Remote: Times{Conflict: 6 * ms, Store: 2 * ms}, Server: "n2", RoundTrips: 3,
		}
		if got := trace.Breakdown(time.Since(began)); !reflect.DeepEqual(got, want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
	})
}

// However waits overlap and whatever peers report, exactly the time outside all waits is unaccounted.
func TestParallelWaitsCountOnce(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			rng, trace := rand.New(rand.NewPCG(seed, 0)), New(t.Context())
			waiting := map[int]bool{}
			var wg sync.WaitGroup
			for range 6 {
				from, length, reported := rng.IntN(70), rng.IntN(30), time.Duration(rng.IntN(20))*ms
				cause := Peer + Cause(rng.IntN(3))
				for at := range length {
					waiting[from+at] = true
				}
				wg.Go(func() {
					time.Sleep(time.Duration(from) * ms)
					wait := Begin(trace, cause)
					time.Sleep(time.Duration(length) * ms)
					wait.Explain(&Times{Conflict: reported})
					wait.Reassign(Disk, reported)
					wait.End()
				})
			}
			wg.Wait()
			b, want := trace.Breakdown(100*ms), time.Duration(100-len(waiting))*ms
			if b.Local[Unaccounted] != want || slices.Min(b.Local[:]) < 0 || b.Local.Sum()+b.Remote.Sum() != 100*ms {
				t.Errorf("seed %d: %v, want %v unaccounted", seed, b, want)
			}
		})
	}
}

func TestRequestThatDoesNotBlockNeedsNoLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trace := New(t.Context())
		trace.Since(AuditLog, time.Now().Add(-shortestStep/2))
		trace.AddReadTime(2 * ms)
		if b := trace.Breakdown(ms); b.Local != (Times{Store: ms}) || trace.ledger.Load() != nil {
			t.Errorf("got %v with the ledger %v", b, trace.ledger.Load())
		}
	})
}
