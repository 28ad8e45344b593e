package cluster

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// The planner balances leaders, so it would hand them back to a retired node that did not announce its state.
func TestRetiredNodeServesWithoutLeading(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		n := nodes[0]
		leads := func() bool {
			return slices.ContainsFunc(n.Shards(), func(s *shard.Shard) bool { return s.LocalLeader() != nil })
		}
		until(t, "the node leads a shard", leads)

		ctx, cancel := context.WithCancel(t.Context())
		var retiring sync.WaitGroup
		retiring.Go(func() { Retire(ctx, n) })
		defer retiring.Wait()
		defer cancel()
		for _, other := range nodes[1:] {
			until(t, "the peer knows", func() bool { return other.Connections.Loads()[n.Server].Stopping })
		}
		lastLed := time.Now()
		until(t, "the node has led nothing for ten seconds", func() bool {
			if leads() {
				lastLed = time.Now()
			}
			return time.Since(lastLed) > 10*time.Second
		})

		decide(t, n, "s1", record.RequestID{}, put("s1", "ann", "leeds"))
		if body, _ := get(t, n, "s1", Freshness{}); body != "ann|leeds" {
			t.Errorf("read %q through the retired node", body)
		}
	})
}
