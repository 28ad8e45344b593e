package cluster_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// The planner balances leaders, so it would hand them back to a retired node that did not announce its state.
func TestRetiredNodeServesWithoutLeading(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		leads := func(n *cluster.Node) bool {
			return slices.ContainsFunc(n.Table().Shards(), func(s *shard.Shard) bool { return s.LocalLeader() != nil })
		}
		var leader int
		Until(t, "a node leads", func() bool { leader = slices.IndexFunc(nodes, leads); return leader >= 0 })
		n := nodes[leader]

		ctx, cancel := context.WithCancel(t.Context())
		var retiring sync.WaitGroup
		retiring.Go(func() { n.Retire(ctx) })
		defer retiring.Wait()
		defer cancel()
		for _, other := range nodes {
			Until(t, "every node knows", func() bool { return other.Control().Connections.Loads()[n.Host().Server].Stopping })
		}
		lastLed := time.Now()
		Until(t, "the node has led nothing for ten seconds", func() bool {
			if leads(n) {
				lastLed = time.Now()
			}
			return time.Since(lastLed) > 10*time.Second
		})

		Update(t, n, "s1", record.RequestID{}, Put("s1", "ann", "leeds"))
		if body, _ := Get(t, n, "s1", base.Freshness{}); body != "ann|leeds" {
			t.Errorf("read %q through the retired node", body)
		}
	})
}
