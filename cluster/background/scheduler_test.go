package background

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// machine simulates two cores that run pieces of work in the order of their arrival.
type machine struct {
	*Scheduler
	cores chan struct{}
}

func newMachine() machine { return machine{New(2), make(chan struct{}, 2)} }

func (m machine) compute(d time.Duration) {
	m.cores <- struct{}{}
	time.Sleep(d)
	<-m.cores
}

// run runs the given number of tireless workers of each kind for two seconds, with or without a stream of requests. It
// returns the cores that each kind used and the p99 of the requests, both over the last second.
func (m machine) run(t *testing.T, workers map[Kind]int, requests bool) (used [kinds]float64, p99 time.Duration) {
	const step = 250 * time.Microsecond
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	measured := time.Now().Add(time.Second)
	var all sync.WaitGroup
	var steps [kinds]atomic.Int64
	for kind, count := range workers {
		for range count {
			all.Go(func() {
				for m.Spend(ctx, kind, step) == nil {
					m.compute(step)
					if time.Now().After(measured) && ctx.Err() == nil {
						steps[kind].Add(1)
					}
				}
			})
		}
	}
	latencies := []time.Duration{0}
	for ; requests && ctx.Err() == nil; time.Sleep(time.Millisecond) {
		began := time.Now()
		m.NoteRequest()
		m.compute(step)
		if began.After(measured) {
			latencies = append(latencies, time.Since(began))
		}
	}
	all.Wait()
	for kind := range used {
		used[kind] = float64(steps[kind].Load()) * step.Seconds()
	}
	slices.Sort(latencies)
	return used, latencies[len(latencies)*99/100]
}

func near(got, want float64) bool { return math.Abs(got-want) <= want/10 }

func TestNeitherRequestsNorAnyKindStarve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		workers, weights := map[Kind]int{}, 0.0
		for kind := range kinds {
			workers[kind] = 1
			weights += float64(kind.weight())
		}
		workers[Load], workers[Quality] = 64, 64
		used, p99 := newMachine().run(t, workers, true)
		for kind := range kinds {
			if want := 2 * DefaultShare * float64(kind.weight()) / weights; !near(used[kind], want) {
				t.Errorf("%v used %.4f cores, want %.4f", kind, used[kind], want)
			}
		}
		unpaced := newMachine()
		unpaced.SetShare(100)
		if _, without := unpaced.run(t, workers, true); p99 > 3*time.Millisecond || without < 15*time.Millisecond {
			t.Errorf("the p99 of requests is %v, and %v without pacing", p99, without)
		}
	})
}

func TestShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		for _, step := range []struct {
			name            string
			share           float64
			requests, peers bool
			want            float64
		}{
			{"no requests yet", 0.25, false, false, 2},
			{"one kind gets the whole share", 0.25, true, false, 0.5},
			{"reloaded", 0.01, true, false, 0.02},
			{"requests at other nodes", 0.1, false, true, 0.2},
			{"requests here again", 0.1, true, false, 0.2},
			{"requests have stopped", 0.1, false, false, 2},
		} {
			m.SetShare(step.share)
			m.SetPeersServing(step.peers)
			if used, _ := m.run(t, map[Kind]int{Export: 4}, step.requests); !near(used[Export], step.want) {
				t.Errorf("%s: %.3f cores, want %.3f", step.name, used[Export], step.want)
			}
		}
	})
}

func TestWorkThatCannotWaitTakesOnlyItsPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.SetShare(0.25)
		m.NoteRequest()
		m.Charge(Apply, time.Hour)
		if backlog := m.Usage()[Apply].Backlog; backlog != 500*time.Millisecond {
			t.Errorf("the backlog is %v, want one second of the share", backlog)
		}
		for _, want := range []float64{0.25, 0.5} { // the debt is paid after the first run
			if used, _ := m.run(t, map[Kind]int{Load: 1}, true); !near(used[Load], want) {
				t.Errorf("the load used %.3f cores, want %.3f", used[Load], want)
			}
		}
	})
}

func TestWaits(t *testing.T) {
	const mib, ms = 1 << 20, time.Millisecond
	type wait = func(context.Context, *Scheduler) error
	spend := func(cost, limit time.Duration) wait {
		return func(ctx context.Context, s *Scheduler) error { return s.SpendWithin(ctx, Load, cost, limit) }
	}
	transfer := func(bytes int, limit time.Duration) wait {
		return func(ctx context.Context, s *Scheduler) error { return s.WaitBytes(ctx, Copy, bytes, limit) }
	}
	for _, test := range []struct {
		name   string
		pacing bool
		wait   wait
		want   time.Duration
		err    error
	}{
		{"idle", false, spend(time.Hour, NoLimit), 0, nil},
		{"cost over share", true, spend(100*ms, NoLimit), 200 * ms, nil},
		{"huge cost", true, spend(time.Hour, NoLimit), maxWait, nil},
		{"limited", true, spend(time.Hour, 10*ms), 10 * ms, nil},
		{"copy rate while idle", false, transfer(64*mib, NoLimit), 2*time.Second - copyBurst, nil},
		{"copy beside requests", true, transfer(4e6, NoLimit), 400 * ms, nil},
		{"limited copy", true, transfer(64*mib, 20*ms), 20 * ms, nil},
		{"cancelled", false, transfer(1024*mib, NoLimit), 5 * time.Second, context.DeadlineExceeded},
		{"worker that mostly waited", true, func(ctx context.Context, s *Scheduler) error {
			w := s.Worker(Export)
			w.since = w.since.Add(-time.Second)
			return w.Pace(ctx)
		}, 2 * maxStep, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			s, began := New(2), time.Now()
			s.SetShare(0.25)
			s.SetCopyRate(32 * mib)
			s.SetPeersServing(test.pacing)
			if err := test.wait(ctx, s); !errors.Is(err, test.err) || time.Since(began).Round(10*ms) != test.want {
				t.Errorf("%s: %v after %v, want %v after %v", test.name, err, time.Since(began), test.err, test.want)
			}
			if err := test.wait(t.Context(), nil); err != nil {
				t.Errorf("%s, nil scheduler: %v", test.name, err)
			}
		})
	}
}
