package cluster

import (
	"strings"
	"testing"
)

// hasRegistered reports whether the control group has been told all about a node: at the end it learns the cluster's id.
func hasRegistered(n *Node) bool {
	formed, err := n.Store.Log(0).Stable("formation")
	return err == nil && strings.Contains(string(formed), `"cluster":`)
}

// A node that formed a cluster of its own, and is started again with an address of another one, stays a
// stranger there. Both have a node n1: neither is ended as the other's copy.
func TestAnotherClusterIsLeftAlone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, other := startCluster(t, 3), startCluster(t, 1)[0]
		for _, n := range append(nodes, other) {
			until(t, "it knows the id of its cluster", func() bool { return hasRegistered(n) })
		}
		closeNode(t, other)
		other = restart(t, other, func(*Config) {}, nodes)
		until(t, "it is noted as a stranger", func() bool { return len(nodes[0].Connections.Gossip.Strangers()) > 0 })
		ready(t, other)
		everyoneAlive(t, append(nodes, other))
		// What gossip last heard of a node may be from before that knew its cluster.
		until(t, "it takes nobody for a member", func() bool { return len(other.Connections.Gossip.Members()) == 1 })
		until(t, "it is taken for no member", func() bool { return len(nodes[0].Connections.Gossip.Members()) == 3 })
	})
}
