package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// leaderChurnPause returns the mean time between two calls of handOver.
func leaderChurnPause() time.Duration { return testenv.Size(20*time.Millisecond, 2*time.Millisecond) }

// handOver tries to transfer the leadership of every shard to the next node.
func handOver(ctx context.Context, nodes []*cluster.Node, round int) {
	for _, s := range nodes[0].Table().Shards() {
		for _, n := range nodes {
			if r := n.Table().Shards()[s.ID].LocalLeader(); r != nil {
				to := nodes[(round+int(s.ID))%len(nodes)]
				_ = r.Transfer(ctx, to.Host().Server)
			}
		}
	}
}

// Every timer fires exactly once under constant leader changes. AdvanceClock waits for the timers on all nodes.
func TestTimersFireOnceAcrossLeaderChanges(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, WithAlarms, func(c *cluster.Config) { c.Shards = 4 })
		subjects, each := testenv.Size(12, 60), 3
		ctx, stop := context.WithCancel(t.Context())
		var moving sync.WaitGroup
		moving.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				handOver(ctx, nodes, round)
				ThinkTime(t, leaderChurnPause())
			}
		})
		for i := range subjects {
			for k := range each {
				key := AlarmKey(record.Subject(fmt.Sprint("s", i)), fmt.Sprint("a", k))
				SetAlarm(t, nodes[(i+k)%3], key, fmt.Sprintf("%f", float64(i%10)/10), "0", "3600")
			}
		}
		for i := range subjects {
			subject := record.Subject(fmt.Sprint("s", i))
			Until(t, "rung", func() bool { return len(FiredAlarms(t, nodes[i%3], subject)) >= 2*each })
		}
		AdvanceClock(t, nodes[1], time.Hour)
		stop()
		moving.Wait()
		for i := range subjects {
			lines := FiredAlarms(t, nodes[i%3], record.Subject(fmt.Sprint("s", i)))
			slices.Sort(lines)
			var want []string
			for k := range each {
				for version := range 3 {
					want = append(want, fmt.Sprintf("a%d %d", k, version+1))
				}
			}
			if !slices.Equal(lines, want) {
				t.Errorf("s%d: %q", i, lines)
			}
		}
	})
}

// No timer is lost when a node stops or restarts.
func TestTimersSurviveLeaderLoss(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, WithAlarms)
		for i := range 30 {
			SetAlarm(t, nodes[0], AlarmKey(record.Subject(fmt.Sprint("s", i)), "a"), "1")
		}
		CloseNode(t, nodes[0])
		for i := range 30 {
			subject := record.Subject(fmt.Sprint("s", i))
			Until(t, "rung", func() bool { return len(FiredAlarms(t, nodes[1], subject)) == 1 })
		}
	})
}

// A follower of the control group applies a reset of the clock after the leader. If it ran the timers before that, it
// would wait for the shards to reach the time from before the reset.
func TestTimersRunAfterAClockReset(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, WithAlarms, NewCentres(t, 3).Configure)
		for i, n := range nodes {
			n.DeclineLeases(true) // so that no write waits for this node
			RetryUntilLeader(t, func() error { return n.AdvanceClock(t.Context(), 24*time.Hour) })
			RetryUntilLeader(t, func() error { return n.ResetClock(t.Context()) })
			if ahead := time.Until(n.Now()); ahead > time.Hour {
				t.Errorf("node %d: the clock is still %v ahead", i, ahead)
			}
			if err := n.RunTimers(t.Context()); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}

// One client's reset can overtake another's advance, after which no shard reaches the advanced time.
func TestAClockResetDoesNotStallAnAdvance(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, WithAlarms, NewCentres(t, 3).Configure)
		for offset := time.Duration(0); offset < 200*time.Millisecond; offset += 20 * time.Millisecond {
			began, advanced := time.Now(), make(chan error)
			go func() { advanced <- nodes[2].AdvanceClock(t.Context(), 24*time.Hour) }()
			Pause(t, offset)
			NoError(t, nodes[0].ResetClock(t.Context()), nodes[0].RunTimers(t.Context()), <-advanced)
			if took := time.Since(began); took > 5*time.Second {
				t.Fatalf("with a reset after %v, the two requests took %v", offset, took)
			}
		}
	})
}
