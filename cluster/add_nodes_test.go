package cluster_test

import (
	"sync"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
)

// The control group takes one node at a time, so shards are sent to a node that cannot open them yet. Their steps must not
// keep that node from joining the control group.
func TestNodesAreAddedBeforeTheyFollowTheControlGroup(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		threeVoters := func(c *cluster.Config) { c.Voters = 3 }
		first := StartCluster(t, 1, threeVoters)[0]
		var joining sync.WaitGroup
		for _, name := range []string{"n2", "n3"} {
			config := NetworkConfig(t, t.TempDir(), name, threeVoters)
			config.Network.Join = []string{first.Control().Connections.Gossip.Address()}
			joining.Go(func() {
				n, err := cluster.Start(t.Context(), config)
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(func() { NoError(t, n.Close()) })
			})
		}
		defer joining.Wait()
		for _, name := range []string{"n2", "n3"} {
			Until(t, name+" is added", func() bool { return first.AddNode(t.Context(), name) == nil })
		}
		Settle(t, first)
		if replicas := first.Control().Directory.Load().Placement.ReplicasOf(1); len(replicas) != 3 {
			t.Errorf("shard 1 has the replicas %v, want three", replicas)
		}
	})
}
