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
		leads := func(n *Node) bool {
			return slices.ContainsFunc(n.Shards(), func(s *shard.Shard) bool { return s.LocalLeader() != nil })
		}
		var leader int
		until(t, "a node leads", func() bool { leader = slices.IndexFunc(nodes, leads); return leader >= 0 })
		n := nodes[leader]

		ctx, cancel := context.WithCancel(t.Context())
		var retiring sync.WaitGroup
		retiring.Go(func() { Retire(ctx, n) })
		defer retiring.Wait()
		defer cancel()
		for _, other := range nodes {
			until(t, "every node knows", func() bool { return other.Connections.Loads()[n.Server].Stopping })
		}
		lastLed := time.Now()
		until(t, "the node has led nothing for ten seconds", func() bool {
			if leads(n) {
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
