package edge

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestWriteOverloadShedsNoReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newBusyNode(4096, time.Millisecond) // 1,000 requests a second
		n.coreWait = func() time.Duration { return time.Duration(n.total()) * n.work / 10 }
		var overload, after tally
		longest := n.offer(&overload, 30*time.Second, [3]int{2000, 200, 0})
		if overload.shed[classRead] > 0 || overload.done[classWrite] < 30*700 || longest > 800*time.Millisecond {
			t.Errorf("done %v, shed %v, longest %v", overload.done, overload.shed, longest)
		}
		n.offer(&after, 5*time.Second, [3]int{500, 200, 0})
		if after.shed != [3]int{} || n.writes.limit != 0 {
			t.Errorf("afterwards: shed %v, bound %d", after.shed, n.writes.limit)
		}
	})
}

func TestReadsKeepRoomWhileRejectedWritesContendForCores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newBusyNode(4096, time.Millisecond)
		var overload tally
		contended := time.Now().Add(3 * time.Second)
		n.coreWait = func() time.Duration {
			if time.Now().After(contended) {
				return time.Second
			}
			return time.Duration(n.total()) * n.work / 10
		}
		n.offer(&overload, 10*time.Second, [3]int{2000, 200, 0})
		if overload.shed[classRead] > 0 {
			t.Errorf("done %v, shed %v", overload.done, overload.shed)
		}
	})
}

func TestWriteBoundAppliesOnlyToOverload(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		name                               string
		coreWait, roundTrip, latency, span time.Duration
		rejects                            bool
	}{
		{"busy cores", 5 * ms, 0, 400 * ms, 5 * time.Second, true},
		{"busy cores that keep up", 5 * ms, 0, 50 * ms, 5 * time.Second, false},
		{"a burst", 5 * ms, 0, 400 * ms, 300 * ms, false},
		{"distant data centres and busy cores", 5 * ms, 200 * ms, 400 * ms, 5 * time.Second, false},
		{"a shard without a leader", 0, 0, 2 * time.Second, 5 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(defaultLimits(), func() time.Duration { return test.coreWait }, func(int, time.Duration) {})
			g.writes.roundTrip = func() time.Duration { return test.roundTrip }
			var writes sync.WaitGroup
			rejected := 0
			for range test.span / ms {
				time.Sleep(ms)
				f, err := g.enter(classWrite, "")
				if err != nil {
					rejected++
					continue
				}
				writes.Go(func() {
					time.Sleep(test.latency)
					g.leave(classWrite, f)
				})
			}
			writes.Wait()
			if rejected > 0 != test.rejects {
				t.Errorf("%s: %d writes were rejected", test.name, rejected)
			}
		})
	}
}

func TestGroupOfLoadsCountsAsOneWrite(t *testing.T) {
	g := newGate(defaultLimits(), func() time.Duration { return 0 }, func(int, time.Duration) {})
	f, places, err := g.queueSome(t.Context(), classWrite, "loader", 64)
	if err != nil || places != 64 || g.writes.inProgress != 1 {
		t.Fatalf("%d places count as %d writes: %v", places, g.writes.inProgress, err)
	}
	g.leaveSome(classWrite, f, places)
	if g.writes.inProgress != 0 || g.occupied() != 0 {
		t.Errorf("%d writes and %d places remain", g.writes.inProgress, g.occupied())
	}
}
