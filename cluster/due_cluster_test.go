package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// leaderChurnPause returns the mean time between two calls of handOver.
func leaderChurnPause() time.Duration { return testenv.Size(20*time.Millisecond, 2*time.Millisecond) }

// handOver tries to transfer the leadership of every shard to the next node.
func handOver(ctx context.Context, nodes []*Node, round int) {
	for _, s := range nodes[0].Shards() {
		for _, n := range nodes {
			if r := n.Shards()[s.ID].LocalLeader(); r != nil {
				to := nodes[(round+int(s.ID))%len(nodes)]
				_ = r.Transfer(ctx, to.Server)
			}
		}
	}
}

// Every timer fires exactly once under constant leader changes. AdvanceClock waits for the timers on all nodes.
func TestTimersFireOnceHoweverLeadersChange(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, withAlarms, func(c *Config) { c.Shards = 4 })
		subjects, each := testenv.Size(12, 60), 3
		ctx, stop := context.WithCancel(t.Context())
		var moving sync.WaitGroup
		moving.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				handOver(ctx, nodes, round)
				thinkTime(t, leaderChurnPause())
			}
		})
		for i := range subjects {
			for k := range each {
				key := alarmKey(record.Subject(fmt.Sprint("s", i)), fmt.Sprint("a", k))
				setAlarm(t, nodes[(i+k)%3], key, fmt.Sprintf("%f", float64(i%10)/10), "0", "3600")
			}
		}
		for i := range subjects {
			subject := record.Subject(fmt.Sprint("s", i))
			until(t, "rung", func() bool { return len(rung(t, nodes[i%3], subject)) >= 2*each })
		}
		advance(t, nodes[1], time.Hour)
		stop()
		moving.Wait()
		for i := range subjects {
			lines := rung(t, nodes[i%3], record.Subject(fmt.Sprint("s", i)))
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
func TestTimersOutliveALeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, withAlarms)
		for i := range 30 {
			setAlarm(t, nodes[0], alarmKey(record.Subject(fmt.Sprint("s", i)), "a"), "1")
		}
		closeNode(t, nodes[0])
		for i := range 30 {
			subject := record.Subject(fmt.Sprint("s", i))
			until(t, "rung", func() bool { return len(rung(t, nodes[1], subject)) == 1 })
		}
	})
}
