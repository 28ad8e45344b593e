package clustertest

import (
	"context"
	"net"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/control"
)

// NewNetwork returns the network of one node, with unused ports on the loopback address. The network is simulated if
// the test is.
func NewNetwork(t testing.TB) *control.Network {
	t.Helper()
	network := &control.Network{Cluster: "test", Gossip: "127.0.0.1:0", Listen: time.Millisecond}
	if host := SimulatedHost(t); host != nil {
		network.Peer, network.GossipTransport, network.Dial = host.Listen(0), host.Listen(0), host.Dial
	} else {
		peer, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		network.Peer = peer
	}
	network.PeerAddress = network.Peer.Addr().String()
	return network
}

// ListenAt makes a node listen for its peers at the address that an earlier node had.
func ListenAt(t testing.TB, address string) func(*cluster.Config) {
	return func(c *cluster.Config) {
		_ = c.Network.Peer.Close()
		c.Network.PeerAddress = address
		if host := SimulatedHost(t); host != nil {
			c.Network.Peer = host.Listen(portOf(t, address))
			return
		}
		Until(t, "the address is free", func() bool { // an outgoing connection may have the port for a moment
			peer, err := net.Listen("tcp", address)
			c.Network.Peer = peer
			return err == nil
		})
	}
}

// GossipAt makes a node gossip at the address that an earlier node had.
func GossipAt(t testing.TB, address string) func(*cluster.Config) {
	return func(c *cluster.Config) {
		c.Network.Gossip = address
		if host := SimulatedHost(t); host != nil {
			c.Network.GossipTransport = host.Listen(portOf(t, address))
		}
	}
}

func portOf(t testing.TB, address string) int {
	t.Helper()
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return resolved.Port
}

// WrapDialled passes each connection that a node opens to its peers through wrap.
func WrapDialled(c *cluster.Config, wrap func(conn net.Conn, address string) net.Conn) {
	dial := c.Network.Dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	c.Network.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return wrap(conn, address), nil
	}
}
