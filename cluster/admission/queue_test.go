package admission

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// busyQueue returns a queue whose cores are always contended, and whose limit is at its floor.
func busyQueue(places int, c Config) *Queue {
	c.Places = func() int { return places }
	c.CoreWait = func() time.Duration { return 5 * ms }
	if c.Stall == 0 {
		c.Stall = time.Hour
	}
	q := New(c)
	time.Sleep(interval)
	return q
}

// closedLoop runs writers of each client until the time is up, and returns the writes that each client completed and
// the number that were rejected.
func closedLoop(q *Queue, writers map[string]int, span time.Duration, write func()) (done map[string]int, rejected int) {
	return closedLoopWith(q, writers, span, func(context.Context) { write() })
}

// closedLoopWith is like closedLoop, and gives each write the context of its place.
func closedLoopWith(
	q *Queue, writers map[string]int, span time.Duration, write func(context.Context),
) (done map[string]int, rejected int) {
	var mu sync.Mutex
	var all sync.WaitGroup
	done = map[string]int{}
	end := time.Now().Add(span)
	for name, count := range writers {
		for range count {
			all.Go(func() {
				for time.Now().Before(end) {
					p, err := q.Enter(context.Background(), name)
					if err == nil {
						write(p.Context(context.Background()))
						p.Leave()
					}
					mu.Lock()
					if err != nil {
						rejected++
					} else if time.Now().Before(end) {
						done[name]++
					}
					mu.Unlock()
					if err != nil {
						time.Sleep(250 * ms)
					}
				}
			})
		}
	}
	all.Wait()
	return done, rejected
}

func TestAdmittedWritesDoNotOvertakeARead(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const writers = 200
		q := busyQueue(1, Config{RoundTrip: func() time.Duration { return 70 * ms }})
		first, err := q.Enter(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		var written atomic.Int64
		for range writers {
			go func() {
				if p, err := q.Enter(t.Context(), "a"); err == nil {
					written.Add(1)
					p.Leave()
				}
			}()
		}
		synctest.Wait()
		var overtook int64
		go func() { overtook = written.Load() }()
		first.Leave()
		synctest.Wait()
		if overtook > writers/4 || written.Load() != writers {
			t.Errorf("%d of %d writes ran before the read", overtook, written.Load())
		}
	})
}

// The model has one core, which a write needs for a millisecond. A read would wait for every runnable write.
func TestFloodKeepsTheRunQueueShort(t *testing.T) {
	for _, test := range []struct {
		name            string
		wait, roundTrip time.Duration
	}{
		{"one data centre", 2 * ms, 0},
		{"a slow disk", 10 * ms, 0},
		{"three data centres", 100 * ms, 70 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			var runnable, samples, long atomic.Int64
			core := make(chan struct{}, 1)
			q := New(Config{
				Places: func() int { return 8 }, Stall: 250 * ms,
				RoundTrip: func() time.Duration { return test.roundTrip },
				CoreWait:  func() time.Duration { return time.Duration(max(0, runnable.Load()-1)) * ms },
			})
			time.Sleep(interval)
			steady := time.Now().Add(2 * time.Second)
			done, rejected := closedLoopWith(q, map[string]int{"": 600}, 5*time.Second, func(ctx context.Context) {
				ahead := runnable.Add(1)
				if time.Now().After(steady) {
					samples.Add(1)
					if ahead > 100 {
						long.Add(1)
					}
				}
				core <- struct{}{}
				time.Sleep(ms)
				<-core
				runnable.Add(-1)
				Yield(ctx)
				time.Sleep(test.wait)
			})
			if rejected > 0 || done[""] < 3500 || long.Load() > samples.Load()/4 {
				t.Errorf("%s: %d writes completed and %d were rejected; %d of %d met a long run queue",
					test.name, done[""], rejected, long.Load(), samples.Load())
			}
		})
	}
}

func TestWritesThatWaitForSomethingElseKeepNobodyOut(t *testing.T) {
	for _, test := range []struct {
		name     string
		config   Config
		latency  time.Duration
		complete int // at least, of 200 writers in four seconds
	}{
		{"idle cores", Config{Stall: time.Hour}, time.Second, 600},
		{"a shard without a leader", Config{Stall: 50 * ms, CoreWait: func() time.Duration { return ms }}, time.Second, 200},
		{"another data centre", Config{
			Stall: time.Hour, CoreWait: func() time.Duration { return ms }, RoundTrip: func() time.Duration { return 60 * ms },
		}, 50 * ms, 4000},
	} {
		synctest.Test(t, func(t *testing.T) {
			test.config.Places = func() int { return 8 }
			q := New(test.config)
			time.Sleep(interval)
			done, _ := closedLoopWith(q, map[string]int{"": 200}, 4*time.Second, func(ctx context.Context) {
				Yield(ctx)
				time.Sleep(test.latency)
			})
			if done[""] < test.complete {
				t.Errorf("%s: %d writes completed, want at least %d", test.name, done[""], test.complete)
			}
		})
	}
}

// A proposal takes up to two round trips. Those that take longer are waiting for the cores, and must hold back the others.
func TestProposalsAreLimitedByDistance(t *testing.T) {
	for _, test := range []struct {
		name               string
		roundTrip, latency time.Duration
		least, most        int // of 200 writers in progress
	}{
		{"one data centre", 0, 40 * ms, 8, 8},
		{"under two round trips", 50 * ms, 80 * ms, 200, 200},
		{"more than the distance explains", 5 * ms, 40 * ms, 9, 24},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := busyQueue(8, Config{RoundTrip: func() time.Duration { return test.roundTrip }})
			var inProgress, seen atomic.Int64
			time.AfterFunc(9*time.Second+ms/2, func() { seen.Store(inProgress.Load()) })
			closedLoopWith(q, map[string]int{"": 200}, 10*time.Second, func(ctx context.Context) {
				inProgress.Add(1)
				defer inProgress.Add(-1)
				Yield(ctx)
				Yield(ctx) // as after a conflict
				time.Sleep(test.latency)
			})
			if got := int(seen.Load()); got < test.least || got > test.most || q.distant != 0 {
				t.Errorf("%s: %d writes were in progress, and %d remain distant", test.name, got, q.distant)
			}
		})
	}
}

func TestPlacesAreSharedByWeight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := busyQueue(13, Config{Weight: func(name string) float64 { return map[string]float64{"heavy": 3}[name] }})
		writers := map[string]int{"flood": 2000, "heavy": 100, "quiet": 1}
		done, rejected := closedLoop(q, writers, 4*time.Second, func() { time.Sleep(10 * ms) })
		ratio := float64(done["heavy"]) / float64(done["flood"])
		if rejected == 0 || ratio < 2.3 || ratio > 3.7 || done["quiet"] < 190 {
			t.Errorf("completed %v, rejected %d", done, rejected)
		}
	})
}

func TestWaitingIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := busyQueue(1, Config{})
		first, _ := q.Enter(t.Context(), "flood")
		began := time.Now()
		var all sync.WaitGroup
		enter := func(ctx context.Context, client string, want time.Duration) {
			all.Go(func() {
				if _, err := q.Enter(ctx, client); !errors.Is(err, ErrFull) || time.Since(began) != want {
					t.Errorf("%s: %v after %v, want ErrFull after %v", client, err, time.Since(began), want)
				}
			})
			synctest.Wait()
		}
		for range burstWaiting {
			enter(t.Context(), "flood", MaxWait)
		}
		if !q.Full("flood") || q.Full("other") {
			t.Errorf("full for the flood: %t, and for another client: %t", q.Full("flood"), q.Full("other"))
		}
		enter(t.Context(), "flood", 0)
		enter(t.Context(), "other", MaxWait)
		hurried, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		enter(hurried, "other", time.Second/2)
		all.Go(func() { // a stream is neither rejected nor timed out
			p, err := q.Wait(t.Context(), "flood", 1)
			if err != nil || !p.Waited() {
				t.Errorf("a stream's write: %v", err)
			}
			p.Leave()
		})
		time.Sleep(2 * MaxWait)
		first.Leave()
		all.Wait()
	})
}

// A write that times out in the queue costs its node and its client much more than one that is rejected on arrival.
func TestSustainedOverloadIsRejectedOnArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := busyQueue(2, Config{}) // 200 writes a second
		var all sync.WaitGroup
		var done, atOnce, late atomic.Int64
		steady := time.Now().Add(4 * time.Second)
		for range 5000 {
			time.Sleep(2 * ms)
			all.Go(func() {
				began := time.Now()
				p, err := q.Enter(t.Context(), "")
				switch {
				case began.Before(steady):
				case err == nil:
					done.Add(1)
				case time.Since(began) == 0:
					atOnce.Add(1)
				default:
					late.Add(1)
				}
				if err == nil {
					time.Sleep(10 * ms)
					p.Leave()
				}
			})
		}
		all.Wait()
		if done.Load() < 1100 || late.Load() > 0 {
			t.Errorf("%d writes completed; %d were rejected at once, and %d late", done.Load(), atOnce.Load(), late.Load())
		}
	})
}

// The capacity falls when the node's rate becomes known, while the flood's first writes still wait.
func TestBurstLeavesOthersTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := busyQueue(1, Config{Stall: time.Hour})
		first, _ := q.Enter(t.Context(), "flood")
		defer first.Leave()
		var all sync.WaitGroup
		defer all.Wait()
		enter := func(client string) {
			all.Go(func() {
				p, _ := q.Enter(t.Context(), client)
				p.Leave()
			})
		}
		for range burstWaiting {
			enter("flood")
		}
		time.Sleep(burstTime + interval)
		for range minWaiting {
			enter("other")
		}
		synctest.Wait()
		if others := q.Waiting() - burstWaiting; others != minWaiting/2 {
			t.Errorf("%d writes of the other client wait, want %d", others, minWaiting/2)
		}
	})
}

func TestFloodDoesNotStartAllAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := New(Config{Places: func() int { return 8 }, Stall: time.Hour, CoreWait: func() time.Duration { return 0 }})
		for range 100 { // a calm second, in which an unbounded limit would grow
			time.Sleep(interval)
			p, _ := q.Enter(t.Context(), "")
			p.Leave()
		}
		var all sync.WaitGroup
		for range 500 {
			all.Go(func() {
				p, _ := q.Enter(t.Context(), "")
				time.Sleep(time.Second)
				p.Leave()
			})
		}
		synctest.Wait()
		if started := 500 - q.Waiting(); started < 8 || started > headroom*8 {
			t.Errorf("%d writes started at once", started)
		}
		time.Sleep(10 * interval)
		if q.Waiting() > 0 {
			t.Errorf("%d writes still wait, although the cores are idle", q.Waiting())
		}
		all.Wait()
	})
}

// Whatever is cancelled, rejected or stalled, the limit holds and nothing leaks.
func TestQueueLeaksNothing(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			q := busyQueue(4, Config{Stall: 30 * ms})
			random := rand.New(rand.NewPCG(seed, 0))
			var all sync.WaitGroup
			for range 500 {
				time.Sleep(time.Duration(random.IntN(3)) * ms)
				client := fmt.Sprint(random.IntN(5))
				patience, latency := time.Duration(random.IntN(80))*ms, time.Duration(random.IntN(50))*ms
				all.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					defer cancel()
					p, _ := q.Enter(ctx, client)
					time.Sleep(latency)
					p.Leave()
				})
				q.mu.Lock()
				if q.held.Len() > 4 || q.waiting > 0 && q.held.Len() < q.limit.places {
					t.Errorf("seed %d: %d writes hold a place, and %d wait", seed, q.held.Len(), q.waiting)
				}
				q.mu.Unlock()
			}
			all.Wait()
			time.Sleep(2 * interval)
			q.mu.Lock()
			defer q.mu.Unlock()
			if q.held.Len()+q.waiting+len(q.clients)+len(q.queued)+q.load.all > 0 || q.weights != 0 || q.ticking {
				t.Errorf("seed %d: %d held, %d waiting, %d clients", seed, q.held.Len(), q.waiting, len(q.clients))
			}
		})
	}
}
