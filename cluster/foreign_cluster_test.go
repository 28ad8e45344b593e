package cluster

import (
	"strings"
	"testing"
)

// hasRegistered reports whether a node has completed registration, whose last step stores the cluster ID.
func hasRegistered(n *Node) bool {
	formed, err := n.Store.Log(0).Stable("formation")
	return err == nil && strings.Contains(string(formed), `"cluster":`)
}

// A node that has bootstrapped its own cluster does not join another one that it is pointed at. Both clusters have a
// node n1, and neither is mistaken for a copy of the other.
func TestAnotherClusterIsLeftAlone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, other := startCluster(t, 3), startCluster(t, 1)[0]
		for _, n := range append(nodes, other) {
			until(t, "it knows the id of its cluster", func() bool { return hasRegistered(n) })
		}
		closeNode(t, other)
		other = restart(t, other, func(*Config) {}, nodes)
		until(t, "it is noted as a stranger", func() bool { return len(nodes[0].Connections.Gossip.ForeignNodes()) > 0 })
		ready(t, other)
		everyoneAlive(t, append(nodes, other))
		// Gossip may briefly hold metadata from before a node knew its cluster ID.
		until(t, "it takes nobody for a member", func() bool { return len(other.Connections.Gossip.Members()) == 1 })
		until(t, "it is taken for no member", func() bool { return len(nodes[0].Connections.Gossip.Members()) == 3 })
	})
}
