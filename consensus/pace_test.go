package consensus

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pacedGroups are the queues of some groups whose entries take about a millisecond.
type pacedGroups struct {
	queues                []*proposalQueue
	entries, writes, took atomic.Int64
}

const pacedRun = pacePeriod

// runPaced runs clients for pacedRun. If holding is false, it disables pacing by stopping the queues' clock within a
// probe.
func runPaced(t *testing.T, groups int, holding bool, clients func(*pacedGroups, *sync.WaitGroup)) *pacedGroups {
	g := &pacedGroups{}
	synctest.Test(t, func(*testing.T) {
		var lanes, writers sync.WaitGroup
		for i := range groups {
			q, random := newTestQueue(), rand.New(rand.NewPCG(1, uint64(i)))
			q.pace.last = time.Now() // the clients have been writing
			if !holding {
				q.clock = stoppedClock{}
			}
			g.queues = append(g.queues, q)
			lanes.Go(func() {
				for pack, ok := q.take(nil); ok; pack, ok = q.take(nil) {
					flight := around(random, time.Millisecond)
					<-time.After(flight)
					g.entries.Add(1)
					q.complete(len(pack), flight)
					for _, p := range pack {
						p.done <- response{}
					}
				}
			})
		}
		clients(g, &writers)
		writers.Wait()
		for _, q := range g.queues {
			q.close(ErrClosed)
		}
		lanes.Wait()
	})
	return g
}

type stoppedClock struct{ systemClock }

func (stoppedClock) Now() time.Time { return time.Unix(0, 0) }

func around(random *rand.Rand, d time.Duration) time.Duration {
	return d*3/4 + time.Duration(random.Int64N(int64(d/2)))
}

func (g *pacedGroups) write(group int) {
	began := time.Now()
	<-g.queues[group].push(make([]Proposal, 1), make([]ProposalResult, 1))[0].done
	g.writes.Add(1)
	g.took.Add(int64(time.Since(began)))
}

// With open-loop arrivals, pacing reduces the number of entries and adds less than a tick of latency.
func TestPaceSharesEntries(t *testing.T) {
	arrivals := func(g *pacedGroups, writers *sync.WaitGroup) {
		random := rand.New(rand.NewPCG(2, 2))
		for end := time.Now().Add(pacedRun); time.Now().Before(end); {
			<-time.After(time.Duration(random.ExpFloat64() * float64(time.Second) / 400))
			writers.Go(func() { g.write(0) })
		}
	}
	held, free := runPaced(t, 1, true, arrivals), runPaced(t, 1, false, arrivals)
	if got, without := held.entries.Load(), free.entries.Load(); got > without*3/4 {
		t.Errorf("%d entries, and %d without holding", got, without)
	}
	if later := time.Duration((held.took.Load() - free.took.Load()) / held.writes.Load()); later > paceTick*6/10 {
		t.Errorf("writes are answered %v later", later)
	}
}

// Pacing does not reduce the throughput of closed-loop clients.
func TestPaceKeepsTheRate(t *testing.T) {
	for _, c := range []struct {
		clients, groups int
		between         time.Duration
		percent         int64
	}{
		{1, 1, 300 * time.Microsecond, 100},
		{2, 1, 300 * time.Microsecond, 96},
		{4, 1, 2 * time.Millisecond, 96},
		{4, 4, 300 * time.Microsecond, 96},
		{2, 4, 300 * time.Microsecond, 96},
		{8, 4, 2 * time.Millisecond, 96},
	} {
		t.Run(fmt.Sprintf("%d clients of %d groups", c.clients, c.groups), func(t *testing.T) {
			loop := func(g *pacedGroups, writers *sync.WaitGroup) {
				for i := range c.clients {
					writers.Go(func() {
						random := rand.New(rand.NewPCG(3, uint64(i)))
						for end := time.Now().Add(pacedRun); time.Now().Before(end); {
							g.write(random.IntN(c.groups))
							<-time.After(around(random, c.between))
						}
					})
				}
			}
			got, without := runPaced(t, c.groups, true, loop).writes.Load(), runPaced(t, c.groups, false, loop).writes.Load()
			t.Logf("%d writes, and %d without holding", got, without)
			if got*100 < without*c.percent {
				t.Error("holding lowers the rate")
			}
		})
	}
}

// A single client is not delayed because of occasional background writes or an earlier burst.
func TestPaceLetsALoneClientGo(t *testing.T) {
	now := time.Unix(1, 0)
	p := pace{last: now}
	held := func(after time.Duration, met bool) bool {
		now = now.Add(after)
		return p.arrive(now, met).After(now)
	}
	for i := range 200 {
		if held(time.Millisecond, i%20 < 2) {
			t.Fatalf("write %d is held", i)
		}
	}
	for range 4 {
		held(time.Millisecond, true)
	}
	if !held(time.Millisecond, true) {
		t.Error("several writers are not held")
	}
	if held(pacePause+1, false) {
		t.Error("held after the others have left")
	}
}

// Entries are pipelined for network latency, but not for a slow disk.
func TestQueueKnowsFarFromASlowDisk(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		flight, sync time.Duration
		flying       int
	}{{7 * ms, 3 * ms, 1}, {22 * ms, 10 * ms, 1}, {22 * ms, ms / 2, maxInFlight}, {26 * ms, 3 * ms, 6}} {
		q := newTestQueue()
		q.synced(c.sync)
		q.complete(1, c.flight)
		q.inFlight = 0
		for ok := true; ok; _, ok = q.tryTake(nil) {
			pushed(t, q, 1)
		}
		if q.inFlight != c.flying {
			t.Errorf("%d entries of %v under way with syncs of %v, want %d", q.inFlight, c.flight, c.sync, c.flying)
		}
	}
}
