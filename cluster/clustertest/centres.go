package clustertest

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/lab/simnet"
)

// Centres is three data centres in simulated time. The one-way delays are 10 ms between dc1 and dc2, 20 ms between dc1 and
// dc3, and 35 ms between dc2 and dc3. Node n1 is in dc1, n2 in dc2, n3 in dc3, n4 in dc1, and so on.
type Centres struct {
	t     testing.TB
	hosts []*simnet.Host
}

// NewCentres creates a host for each of the nodes. The test must run in simulated time.
func NewCentres(t testing.TB, nodes int) *Centres {
	c := &Centres{t: t}
	for i := range nodes {
		c.hosts = append(c.hosts, SimulatedHost(t).Network().Host(fmt.Sprint("10.0.0.", i+1)))
	}
	for i, from := range c.hosts {
		for j, to := range c.hosts {
			from.To(to).Degrade(simnet.Conditions{Delay: oneWay(i, j)})
		}
	}
	return c
}

// oneWay returns the delay between two nodes, counted from 0.
func oneWay(a, b int) time.Duration {
	return [3][3]time.Duration{{0, 10, 20}, {10, 0, 35}, {20, 35, 0}}[a%3][b%3] * time.Millisecond
}

// RoundTrip returns the round trip between two nodes, counted from 0.
func RoundTrip(a, b int) time.Duration { return 2 * oneWay(a, b) }

// LongestRoundTrip returns the round trip from a node, counted from 0, to the farthest data centre.
func LongestRoundTrip(node int) time.Duration {
	return 2 * max(oneWay(node, 0), oneWay(node, 1), oneWay(node, 2))
}

// Host returns the host of a node, counted from 0.
func (c *Centres) Host(node int) *simnet.Host { return c.hosts[node] }

// Configure puts a node on its host and in its data centre, with read leases and three voters.
func (c *Centres) Configure(config *cluster.Config) {
	number, err := strconv.Atoi(config.NodeID[1:])
	if err != nil {
		c.t.Fatal(err)
	}
	host, network := c.hosts[number-1], config.Network
	_ = network.Peer.Close()
	_ = network.GossipTransport.Shutdown()
	network.Peer = host.Listen(0)
	network.PeerAddress = network.Peer.Addr().String()
	network.GossipTransport = host.Listen(0)
	network.Dial = host.Dial
	config.DataCentre = fmt.Sprint("dc", (number-1)%3+1)
	config.ReadLeases = true
	config.Voters = 3
}

// Isolate cuts a node, counted from 0, off from all others until restore is called.
func (c *Centres) Isolate(node int) (restore func()) {
	var links []func()
	for i, other := range c.hosts {
		if i != node {
			links = append(links, c.hosts[node].To(other).Degrade(simnet.Conditions{Cut: true}))
			links = append(links, other.To(c.hosts[node]).Degrade(simnet.Conditions{Cut: true}))
		}
	}
	return func() {
		for _, restore := range links {
			restore()
		}
	}
}
