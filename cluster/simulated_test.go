package cluster

import (
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/control"
	"vertebra/lab/simnet"
)

// simulatedHosts maps each test that runs in simulated time to the *simnet.Host on which its nodes listen.
var simulatedHosts sync.Map

// simulate runs a test in parallel with others, in simulated time. The nodes that it starts with startCluster or
// networkConfig use a simulated network. Their files are on the real disk, whose operations take no simulated time.
//
// Simulated time advances only while every goroutine of the test is blocked, and a wait for a sync.Mutex does not count.
// So every loop must wait for something (see pause), and no goroutine may hold a contended sync.Mutex while it waits.
// A test that breaks either rule hangs until the timeout of go test prints its goroutines.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	defer tolerateLeftovers(t)
	synctest.Test(t, func(t *testing.T) {
		bus := simnet.NewBus(nil)
		go bus.Run()
		simulatedHosts.Store(t, simnet.NewNetwork(bus, 1).Host("127.0.0.1"))
		t.Cleanup(func() { // runs after the nodes are closed
			time.Sleep(time.Minute) // the last probes of gossip time out
			bus.Close()
			simulatedHosts.Delete(t)
		})
		test(t)
	})
}

// tolerateLeftovers recovers from the panic with which synctest reports goroutines that outlive a test. Libraries leave
// some behind, depending on timing: Bleve does if an index is closed while its keys are rotated. TestMain still fails if
// a node is left running.
func tolerateLeftovers(t *testing.T) {
	problem := recover()
	if err, ok := problem.(error); ok && strings.Contains(err.Error(), "main bubble goroutine has exited") {
		t.Log("some goroutines outlived the test")
	} else if problem != nil {
		panic(problem)
	}
}

// runSimulated runs a subtest with simulate.
func runSimulated(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { simulate(t, test) })
}

// simulatedHost returns the host of a test that runs in simulated time, and nil for any other test.
func simulatedHost(t testing.TB) *simnet.Host {
	found, _ := simulatedHosts.Load(t)
	host, _ := found.(*simnet.Host)
	return host
}

// pause lets time pass. It pauses only in simulated time, and panics in any other test.
func pause(t testing.TB, d time.Duration) {
	if simulatedHost(t) == nil {
		panic(t.Name() + " runs in real time, so it must wait for a condition instead of pausing")
	}
	time.Sleep(d)
}

// thinkTime pauses a client for a random time with the given mean. Without it a client would make a thousand requests in
// each simulated second that the test waits for something else.
func thinkTime(t testing.TB, mean time.Duration) { pause(t, 1+rand.N(2*mean)) }

// testNetwork returns the network of one node, with unused ports on the loopback address. The network is simulated if
// the test is.
func testNetwork(t testing.TB) *control.Network {
	t.Helper()
	network := &control.Network{Cluster: "test", Gossip: "127.0.0.1:0", Listen: time.Millisecond}
	if host := simulatedHost(t); host != nil {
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

// at makes a node listen for its peers at the address that an earlier node had.
func at(t testing.TB, address string) func(*Config) {
	return func(c *Config) {
		_ = c.Network.Peer.Close()
		c.Network.PeerAddress = address
		if host := simulatedHost(t); host != nil {
			c.Network.Peer = host.Listen(portOf(t, address))
			return
		}
		until(t, "the address is free", func() bool { // an outgoing connection may have the port for a moment
			peer, err := net.Listen("tcp", address)
			c.Network.Peer = peer
			return err == nil
		})
	}
}

// gossipAt makes a node gossip at the address that an earlier node had.
func gossipAt(t testing.TB, address string) func(*Config) {
	return func(c *Config) {
		c.Network.Gossip = address
		if host := simulatedHost(t); host != nil {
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

// wrapDialled passes each connection that a node opens to its peers through wrap.
func wrapDialled(c *Config, wrap func(conn net.Conn, address string) net.Conn) {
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

// patience is how long a test waits for a condition before it reports a hang.
const patience = 3 * time.Minute

// until polls a condition until it holds. If it never does, until fails the test with the description.
func until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(patience); !holds(); <-poll.C {
		if time.Now().After(deadline) {
			t.Fatalf("never came true: %s", what)
		}
	}
}
