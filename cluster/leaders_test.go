package cluster_test

import (
	"slices"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// Leaders lists only the leaders in the same data centre that have a usable address.
func TestLeadersAreThoseOfTheDataCentre(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		addresses := map[string]string{"n1": "n1:9090", "n2": "n2:9090", "n3": "0.0.0.0:9090", "n4": "n4:9090"}
		nodes := StartCluster(t, 4, func(c *cluster.Config) {
			c.Shards, c.Network.GRPC = 8, addresses[c.NodeID]
			c.DataCentre = "leeds"
			if c.NodeID == "n4" {
				c.DataCentre = "slough"
			}
		})
		Settle(t, nodes[0])
		for _, at := range nodes {
			Until(t, "it knows who leads", func() bool {
				if at.Ready(t.Context()) != nil { // refreshes the leader hint of a node without a replica
					return false
				}
				var want []base.LeaderRange
				for id := placement.ShardID(1); id <= 8; id++ {
					of, _ := at.Control().Directory.Load().Placement.Shard(id)
					leads := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Table().Shards()[id].LocalLeader() != nil })
					if leads < 0 {
						return false
					}
					leader := nodes[leads].Identity().Node
					if leader != "n3" && (leader == "n4") == (at.Identity().Node == "n4") {
						want = append(want, base.LeaderRange{First: record.Slot(of.Low), Last: record.Slot(of.High), GRPC: addresses[leader]})
					}
				}
				return slices.Equal(at.Leaders(), want)
			})
		}
	})
}
