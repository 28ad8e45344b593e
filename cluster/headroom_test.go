package cluster_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/background"
	. "vertebra/cluster/clustertest"
	"vertebra/consensus/pacing"
	"vertebra/lab/simnet"
	"vertebra/storage/record"
)

// repeatUntilCleanup calls step on another goroutine until the test ends.
func repeatUntilCleanup(t *testing.T, step func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			step(t.Context())
		}
	})
	t.Cleanup(running.Wait)
}

func TestCopiesSlowDownWhileALinkHasAQueue(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1))
		Settle(t, nodes[0])
		scheduler := nodes[0].Scheduler()
		repeatUntilCleanup(t, func(ctx context.Context) {
			_ = scheduler.WaitToSend(ctx, background.Copy, 8<<20) // fails only when the test ends
		})
		Pause(t, 10*time.Second)
		if rate := scheduler.CopyRate(); rate < 4*background.MinSendRate {
			t.Errorf("the rate is %d MiB/s on idle links", rate>>20)
		}
		Degrade(t, nodes[0], nodes[2], simnet.Conditions{Delay: 20 * time.Millisecond})
		Pause(t, 10*time.Second)
		if rate := scheduler.CopyRate(); rate != background.MinSendRate {
			t.Errorf("the rate is %d MiB/s although a link has a queue", rate>>20)
		}
	})
}

func TestCopiesSlowDownWhileRequestsWaitForCores(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var busy, serving atomic.Bool
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.CoresAreBusy = busy.Load })
		Settle(t, nodes[0])
		scheduler := nodes[0].Scheduler()
		repeatUntilCleanup(t, func(ctx context.Context) {
			if serving.Load() {
				scheduler.NoteRequest()
			}
			_ = scheduler.WaitToSend(ctx, background.Copy, 1<<20) // fails only when the test ends
		})
		for _, step := range []struct{ busy, serving, slow bool }{{true, false, false}, {false, true, false}, {true, true, true}} {
			busy.Store(step.busy)
			serving.Store(step.serving)
			Pause(t, 12*time.Second)
			if rate := scheduler.CopyRate(); (rate == background.MinSendRate) != step.slow {
				t.Errorf("%+v: the rate is %d MiB/s", step, rate>>20)
			}
		}
	})
}

func TestNodeUsesAllCoresUntilItIsReady(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, CompactOften)
		Populate(t, nodes[0], 200)
		Settle(t, nodes[0])
		CloseNode(t, nodes[2])
		repeatUntilCleanup(t, func(ctx context.Context) {
			nodes[0].Scheduler().NoteRequest()
			pacing.Sleep(ctx, 100*time.Millisecond)
		})
		setRate := func(sources []*cluster.Node, bytesPerSecond int64) {
			for _, n := range sources {
				n.SetCopyRate(bytesPerSecond)
			}
		}
		setRate(nodes[:2], 1<<10)
		n := StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n3", CompactOften))
		Pause(t, 5*time.Second)
		if n.CheckReady() == nil || !nodes[1].Scheduler().Pacing() {
			t.Fatal("the copies have ended, or no requests arrive, so nothing is tested")
		}
		if n.Scheduler().Pacing() {
			t.Error("a node that is not ready keeps to its share")
		}
		setRate(nodes[:2], 0)
		Until(t, "the node is ready", func() bool { return n.CheckReady() == nil })
		Pause(t, 2*time.Second)
		if !n.Scheduler().Pacing() {
			t.Error("a node that is ready exceeds its share")
		}
	})
}

func TestCopiesSlowDownWhileTheDiskHasAQueue(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startSickCluster(t, 3)
		source := c.nodes[0]
		repeatUntilCleanup(t, func(ctx context.Context) {
			_ = source.Scheduler().WaitToSend(ctx, background.Copy, 8<<20) // fails only when the test ends
		})
		rateAfterWrites := func() int64 {
			for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
				Update(t, source, "s", record.RequestID{}, Put("s", "zoe", "leeds"))
			}
			return source.Scheduler().CopyRate()
		}
		if rate := rateAfterWrites(); rate < 4*background.MinSendRate {
			t.Errorf("the rate is %d MiB/s with a fast disk", rate>>20)
		}
		c.slowDisks(0, 10*time.Millisecond)
		if rate := rateAfterWrites(); rate != background.MinSendRate {
			t.Errorf("the rate is %d MiB/s although the disk has a queue", rate>>20)
		}
	})
}
