package gossipwan

import (
	"context"
	"fmt"
	"testing"
	"time"

	"go.uber.org/goleak"

	"vertebra/cluster/membership"
	"vertebra/lab/testenv"
	"vertebra/lab/wan"
)

// start runs a node that gossips over the network.
func start(t *testing.T, network *wan.Network, id string) *membership.Gossip {
	t.Helper()
	transport, err := Listen("127.0.0.1:0", network, id)
	if err != nil {
		t.Fatal(err)
	}
	network.Locate(transport.Address("127.0.0.1"), id)
	g, err := membership.Start(membership.Config{
		Node: membership.Node{ID: id, Incarnation: "a"}, Insecure: true, Cluster: "test", Profile: membership.Loopback, Transport: transport,
	})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// await asks until the condition holds.
func await(ctx context.Context, t *testing.T, what string, holds func() bool) {
	t.Helper()
	for tick := time.NewTicker(10 * time.Millisecond); !holds(); {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("never: %s", what)
		}
	}
}

func seen(by *membership.Gossip, id string) membership.Member {
	for _, m := range by.Members() {
		if m.ID == id {
			return m
		}
	}
	return membership.Member{}
}

// Round-trip times reflect the links, and a partitioned node is detected and later rejoins.
func TestGossipOverLinks(t *testing.T) {
	testenv.RequireLong(t)
	// Memberlist leaves a probe that is under way to end by itself.
	probe := goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent(), probe)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	network := wan.NewNetwork(func(from, to string) wan.Conditions {
		if from == to {
			return wan.Conditions{}
		}
		return wan.Conditions{Delay: 20 * time.Millisecond}
	}, func() float64 { return 0 })
	var nodes []*membership.Gossip
	for i := range 3 {
		g := start(t, network, fmt.Sprintf("n%d", i+1))
		defer func() { _ = g.Close() }()
		nodes = append(nodes, g)
		if err := g.Join(ctx, []string{nodes[0].Address()}); err != nil {
			t.Fatal(err)
		}
	}
	await(ctx, t, "the round trip is measured", func() bool {
		rtt := seen(nodes[0], "n3").RoundTrip
		return rtt >= 40*time.Millisecond && rtt < 200*time.Millisecond
	})
	network.Partition(wan.Stall, []string{"n3"}, []string{"n1", "n2"})
	await(ctx, t, "n3 is lost", func() bool { return seen(nodes[0], "n3").Liveness == membership.Failed })
	network.Partition(wan.Intact, []string{"n3"}, []string{"n1", "n2"})
	await(ctx, t, "n3 is back", func() bool { return seen(nodes[0], "n3").Liveness == membership.Alive })
}

func TestListenRefuses(t *testing.T) {
	for _, address := range []string{"", "127.0.0.1", "leeds:1", "127.0.0.1:x", "127.0.0.1:65536"} {
		if g, err := Listen(address, nil, "n1"); err == nil {
			t.Errorf("%q: %v", address, g)
		}
	}
}
