package clustertest

import (
	"strings"
	"testing"

	"vertebra/cluster"
	"vertebra/lab/simnet"
)

// HostOf returns the simulated host of a node that was started with onOwnHost.
// HostOf returns the host that [OnOwnHost] gives a node.
func HostOf(t testing.TB, id string) *simnet.Host {
	return SimulatedHost(t).Network().Host("127.0.1." + strings.TrimPrefix(id, "n"))
}

// OnOwnHost gives each node its own host, so that the links between them can fail.
func OnOwnHost(t testing.TB, shards int) func(*cluster.Config) {
	return func(c *cluster.Config) {
		host := HostOf(t, c.NodeID)
		c.Shards = shards
		c.Network.Peer, c.Network.GossipTransport, c.Network.Dial = host.Listen(7000), host.Listen(0), host.Dial
		c.Network.PeerAddress = c.Network.Peer.Addr().String()
	}
}

// Degrade applies conditions to one direction of a link, until the result is called or the test ends.
func Degrade(t testing.TB, from, to *cluster.Node, c simnet.Conditions) (restore func()) {
	restore = HostOf(t, from.Identity().Node).To(HostOf(t, to.Identity().Node)).Degrade(c)
	t.Cleanup(restore)
	return restore
}
