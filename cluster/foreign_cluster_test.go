package cluster_test

import (
	"slices"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
)

// A node that has bootstrapped its own cluster does not join another one that it is pointed at. Both clusters have a
// node n1, and neither is mistaken for a copy of the other.
func TestAnotherClusterIsLeftAlone(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes, other := StartCluster(t, 3), StartCluster(t, 1)[0]
		for _, n := range append(nodes, other) {
			Until(t, "it knows the id of its cluster", func() bool { return HasRegistered(n) })
		}
		CloseNode(t, other)
		other = restart(t, other, func(*cluster.Config) {}, nodes)
		Until(t, "it is noted as a stranger", func() bool { return len(nodes[0].Control().Connections.Gossip.ForeignNodes()) > 0 })
		Until(t, "the status shows the second cluster", func() bool {
			status, _ := nodes[0].Status(t.Context())
			return slices.ContainsFunc(status.Problems, func(p placement.Problem) bool {
				return p.Kind == placement.KindSecondCluster
			})
		})
		AwaitReady(t, other)
		CheckNoneFailed(t, append(nodes, other))
		// Gossip may briefly hold metadata from before a node knew its cluster ID.
		Until(t, "it takes nobody for a member", func() bool { return len(other.Control().Connections.Gossip.Members()) == 1 })
		Until(t, "it is taken for no member", func() bool { return len(nodes[0].Control().Connections.Gossip.Members()) == 3 })
	})
}
