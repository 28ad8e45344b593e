package edge

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	runtimemetrics "runtime/metrics"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// busyNode simulates one core. Request latency and scheduling latency are proportional to the requests in progress.
type busyNode struct {
	*gate
	work time.Duration // the CPU time of one request
}

func newBusyNode(most int, work time.Duration) *busyNode {
	n := &busyNode{work: work}
	n.gate = newGate(Limits{Concurrent: most, CoreWait: 100 * time.Millisecond},
		func() time.Duration { return time.Duration(n.total()) * work }, func(int, time.Duration) {})
	return n
}

func (g *gate) occupied() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.total()
}

// tally counts how calls of a class ended.
type tally struct{ done, shed classCounts }

// offer sends requests of each class at a fixed rate, and returns the highest latency.
func (n *busyNode) offer(t *tally, during time.Duration, perSecond classCounts) (longest time.Duration) {
	const tick = 10 * time.Millisecond
	var mu sync.Mutex
	var calls sync.WaitGroup
	random := rand.New(rand.NewPCG(1, 2))
	for range during / tick {
		time.Sleep(tick)
		synctest.Wait() // requests that end at this instant leave first
		var arriving []class
		for c, rate := range perSecond {
			for range rate / int(time.Second/tick) {
				arriving = append(arriving, class(c))
			}
		}
		random.Shuffle(len(arriving), func(i, j int) { arriving[i], arriving[j] = arriving[j], arriving[i] })
		for _, c := range arriving {
			f, err := n.enter(c, "")
			if err != nil {
				t.shed[c]++
				continue
			}
			took := time.Duration(n.occupied()) * n.work
			calls.Go(func() {
				time.Sleep(took)
				n.leave(c, f)
				mu.Lock()
				defer mu.Unlock()
				t.done[c]++
				longest = max(longest, took)
			})
		}
	}
	calls.Wait()
	return longest
}

// TestGateSheds offers three times the node's capacity. Throughput must stay full and latency low, stale reads must
// rarely be shed, and linearizable ones must get the rest. Afterwards the limit must recover.
func TestGateSheds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newBusyNode(4096, time.Millisecond) // a thousand calls a second
		n.offer(&tally{}, 5*time.Second, classCounts{2400, 300})
		var busy tally
		longest := n.offer(&busy, 10*time.Second, classCounts{2400, 300})
		if total := busy.done[0] + busy.done[1]; total < 9000 {
			t.Errorf("%d calls in ten seconds: the node idles", total)
		}
		if longest > 400*time.Millisecond {
			t.Errorf("a call took %v", longest)
		}
		// A few percent of stale reads are shed just after the limit falls.
		if busy.done[classBounded] < 20*busy.shed[classBounded] || busy.done[classRead] < 5000 {
			t.Errorf("reads, bounded reads: %v done, %v shed", busy.done, busy.shed)
		}
		t.Logf("reads, bounded reads: %v done, %v shed, the longest %v", busy.done, busy.shed, longest)
		n.offer(&tally{}, 20*time.Second, classCounts{200, 100})
		var calm tally
		n.offer(&calm, time.Second, classCounts{400, 200})
		if calm.shed != (classCounts{}) || n.limit != n.maxLimit {
			t.Errorf("shed afterwards: %v at a limit of %d", calm.shed, n.limit)
		}
	})
}

// TestGateBearsABurst checks that only a sustained delay lowers the limit, and never below the minimum.
func TestGateBearsABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wait := time.Duration(0)
		g := newGate(Limits{Concurrent: 1000, CoreWait: 100 * time.Millisecond}, func() time.Duration { return wait }, func(int, time.Duration) {})
		look := func(w time.Duration) int {
			wait = w
			time.Sleep(gateInterval)
			if f, err := g.enter(classBounded, ""); err == nil {
				g.leave(classBounded, f)
			}
			return g.limit
		}
		for range 4 {
			g.inside[classRead] = 500
			if look(time.Second) != 1000 || look(0) != 1000 {
				t.Fatalf("one burst, and the limit is %d", g.limit)
			}
		}
		look(time.Second)
		if limit := look(time.Second); limit != 375 {
			t.Errorf("a limit of %d with 500 inside", limit)
		}
		for g.inside[classRead] = 0; g.limit > minGateLimit; {
			if before := g.limit; look(time.Second) >= before {
				t.Fatal("it falls no further than", before)
			}
		}
		for range 10 {
			look(time.Second)
		}
		if g.limit != minGateLimit {
			t.Error("below the least:", g.limit)
		}
	})
}

// TestGateKeepsRoom checks that a blocked class leaves capacity for the next.
func TestGateKeepsRoom(t *testing.T) {
	for most, want := range map[int]classCounts{1: {1, 0}, 4: {3, 1}, 8: {7, 1}, 4096: {3584, 512}} {
		g := newGate(Limits{Concurrent: most, CoreWait: time.Second}, func() time.Duration { return 0 }, func(int, time.Duration) {})
		var got classCounts
		var one *flow // the flow of all requests
		for c := range got {
			for f, err := g.enter(class(c), ""); err == nil; _, err = g.enter(class(c), "") {
				one = f
				got[c]++
			}
		}
		if got != want {
			t.Errorf("a gate of %d holds %v, want %v", most, got, want)
		}
		for c, n := range got {
			for range n {
				g.leave(class(c), one)
			}
		}
		if g.total() != 0 || g.full(classRead) {
			t.Error("places are lost")
		}
	}
}

// TestGateQueue checks that waiters are admitted in order, and that cancellation leaks no permit.
func TestGateQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(Limits{Concurrent: 2, CoreWait: time.Second}, func() time.Duration { return 0 }, func(int, time.Duration) {})
		for range 2 {
			if _, err := g.enter(classBounded, ""); err != nil {
				t.Fatal(err)
			}
		}
		same := g.flows[""]
		order := make(chan int, 4)
		for i := range 4 {
			go func() {
				ctx, cancel := context.WithCancel(t.Context())
				if i == 1 {
					time.AfterFunc(time.Millisecond, cancel)
				}
				defer cancel()
				if _, err := g.queue(ctx, classBounded, ""); err != nil {
					if !errors.Is(err, context.Canceled) || i != 1 {
						t.Error(i, err)
					}
					return
				}
				order <- i
				time.Sleep(time.Second)
				g.leave(classBounded, g.flows[""])
			}()
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		g.leave(classBounded, g.flows[""])
		for _, want := range []int{0, 2, 3} {
			if i := <-order; i != want {
				t.Errorf("%d came in, not %d", i, want)
			}
		}
		time.Sleep(time.Minute)
		// A permit granted to a waiter that has just cancelled passes to the next.
		late := waiter{class: classBounded, in: make(chan struct{})}
		g.mu.Lock()
		same.waiting[classBounded], g.queued = append(same.waiting[classBounded], late), append(g.queued, same)
		g.mu.Unlock()
		g.leave(classBounded, g.flows[""])
		<-late.in
		g.abandon(same, late)
		// Repeat the race in both orders.
		if _, err := g.enter(classBounded, ""); err != nil {
			t.Fatal(err)
		}
		for range 200 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := g.queue(ctx, classBounded, ""); err != nil {
				t.Fatal(err)
			}
			done := make(chan struct{})
			go func() {
				defer close(done)
				if _, err := g.queue(ctx, classBounded, ""); err == nil {
					g.leave(classBounded, g.flows[""])
				}
			}()
			time.Sleep(time.Second)
			g.leave(classBounded, g.flows[""])
			<-done
			cancel()
		}
		g.leave(classBounded, g.flows[""])
		if g.total() != 0 || len(g.queued) != 0 {
			t.Errorf("%v inside, %d waiting", g.inside, len(g.queued))
		}
	})
}

// TestGateQueueByClass checks that a stale read overtakes the same application's queued linearizable ones.
func TestGateQueueByClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(Limits{Concurrent: 64, CoreWait: time.Second}, func() time.Duration { return 0 }, func(int, time.Duration) {})
		stuck, cancel := context.WithCancel(t.Context())
		for range 60 { // there are 56 permits
			go func() { _, _ = g.queue(stuck, classRead, "app") }()
		}
		synctest.Wait()
		ctx, done := context.WithTimeout(t.Context(), time.Second)
		defer done()
		if _, err := g.queue(ctx, classBounded, "app"); err != nil {
			t.Error(err)
		}
		cancel()
		synctest.Wait()
	})
}

// TestCoreWait checks the measurement of scheduling latency.
func TestCoreWait(t *testing.T) {
	w := newCoreWait()
	var spinning sync.WaitGroup
	began := time.Now()
	for range 64 * runtime.GOMAXPROCS(0) {
		spinning.Go(func() {
			for time.Since(began) < 300*time.Millisecond {
				runtime.Gosched()
				for range 10_000 {
					_ = time.Since(began)
				}
			}
		})
	}
	spinning.Wait()
	if busy := w.since(); busy < time.Millisecond {
		t.Errorf("a crowd waits %v", busy)
	}
	var fresh coreWait
	buckets := []float64{0, .001, .01, .1, 1}
	fresh.observe(&runtimemetrics.Float64Histogram{Counts: []uint64{0, 0, 0, 100}, Buckets: buckets})
	if idle := fresh.observe(&runtimemetrics.Float64Histogram{Counts: []uint64{10, 0, 0, 100}, Buckets: buckets}); idle != 0 {
		t.Errorf("earlier waits are counted again: %v", idle)
	}
	if got := longWait([]uint64{0, 90, 9, 1}, []float64{0, .001, .01, .1, 1}); got != time.Millisecond {
		t.Error("nine in ten are under", got)
	}
	if got := longWait([]uint64{0, 89, 10, 1}, []float64{0, .001, .01, .1, 1}); got != 10*time.Millisecond {
		t.Error("nine in ten are under", got)
	}
}
