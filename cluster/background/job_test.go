package background

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// runJobs keeps 64 jobs of each kind waiting for the given time. Each computes for its kind's cost, and then waits for
// latency. It returns the cores that each kind used.
func runJobs(t *testing.T, s *Scheduler, costs map[Kind]time.Duration, latency, d time.Duration) (used [kinds]float64) {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	var done [kinds]atomic.Int64
	for kind, cost := range costs {
		job := func(ctx context.Context) error {
			time.Sleep(cost)
			done[kind].Add(1)
			defer Waiting(ctx).Done()
			time.Sleep(latency)
			return nil
		}
		for range 64 {
			all.Go(func() {
				for s.Run(ctx, kind, job) == nil {
				}
			})
		}
	}
	time.Sleep(d)
	cancel()
	all.Wait()
	for kind, cost := range costs {
		used[kind] = float64(done[kind].Load()) * cost.Seconds() / d.Seconds()
		if q := s.queues[kind]; q.inProgress != 0 || q.computing != 0 || len(q.starting) != 0 {
			t.Errorf("%v still has jobs: %+v", kind, q)
		}
	}
	return used
}

func TestJobsGetTheirShareWhateverTheyCost(t *testing.T) {
	const ms = time.Millisecond
	type costs = map[Kind]time.Duration
	for _, test := range []struct {
		name    string
		pacing  bool
		costs   costs
		latency time.Duration
		want    float64 // cores for each kind
	}{
		{"idle", false, costs{Quality: 20 * ms}, 0, 2},
		{"idle, two kinds", false, costs{Quality: 3000 * ms, Task: 20 * ms}, 0, 1},
		{"beside requests", true, costs{Quality: 20 * ms}, 0, 2 * DefaultShare},
		{"a thousand times the cost", true, costs{Quality: 3000 * ms, Task: 3 * ms}, 0, DefaultShare},
		{"waiting is free", true, costs{Quality: 5 * ms}, 200 * ms, 2 * DefaultShare},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := New(2)
			s.SetPeersServing(test.pacing)
			used := runJobs(t, s, test.costs, test.latency, 100*time.Second)
			for kind := range test.costs {
				if !near(used[kind], test.want) {
					t.Errorf("%s: %v used %.3f cores, want %.3f", test.name, kind, used[kind], test.want)
				}
			}
		})
	}
}

func TestChecksOfChangesOutweighABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(2)
		s.SetPeersServing(true)
		costs := map[Kind]time.Duration{Quality: 5 * time.Millisecond, QualityChange: 5 * time.Millisecond}
		used := runJobs(t, s, costs, 0, 30*time.Second)
		if !near(used[Quality]+used[QualityChange], 2*DefaultShare) || used[QualityChange] < 3*used[Quality] ||
			used[Quality] < 0.05 {
			t.Errorf("changes used %.3f cores, and the backlog %.3f", used[QualityChange], used[Quality])
		}
	})
}

func TestJobsGiveWayWhileTheirBacklogGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(2)
		s.NoteGrowth(Quality)
		for _, want := range []float64{2 * growingShare, 2} {
			used := runJobs(t, s, map[Kind]time.Duration{Quality: time.Millisecond}, 0, idleAfter)
			if !near(used[Quality], want) {
				t.Errorf("used %.3f cores, want %.3f", used[Quality], want)
			}
		}
	})
}

func TestYield(t *testing.T) {
	for _, test := range []struct {
		name            string
		timeout, cancel time.Duration
		want            time.Duration
		err             error
	}{
		{"pays for the whole step", time.Hour, time.Hour, 40 * time.Second, nil},
		{"continues before its deadline", 30 * time.Second, time.Hour, 30*time.Second - deadlineMargin, nil},
		{"cancelled", time.Hour, 5 * time.Second, 5 * time.Second, context.Canceled},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, began := New(2), time.Now()
			s.SetShare(0.05)
			s.SetPeersServing(true)
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			defer cancel()
			time.AfterFunc(test.cancel, cancel)
			err := s.Run(ctx, Export, func(ctx context.Context) error {
				time.Sleep(4 * time.Second)
				return Yield(ctx)
			})
			if took := time.Since(began); !errors.Is(err, test.err) || !near(test.want.Seconds(), took.Seconds()) {
				t.Errorf("%s: %v after %v, want %v after %v", test.name, err, took, test.err, test.want)
			}
			if charged := s.Usage()[Export].Charged; charged != 4*time.Second || s.queues[Export].computing != 0 {
				t.Errorf("%s: charged %v, and %d jobs compute", test.name, charged, s.queues[Export].computing)
			}
		})
	}
}

// Expensive jobs have a low limit. Those that reach it must still be able to run their own parts.
func TestNestedJobsDoNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var all sync.WaitGroup
		for range 32 {
			all.Go(func() {
				err := s.Run(ctx, Submission, func(ctx context.Context) error {
					time.Sleep(time.Second)
					return s.Run(ctx, Submission, func(context.Context) error { time.Sleep(time.Second); return nil })
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if q := s.queues[Submission]; q.inProgress != 0 || q.computing != 0 {
			t.Errorf("jobs remain: %+v", q)
		}
	})
}
