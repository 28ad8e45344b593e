package control

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/consensus/transport"
)

// openGossip starts gossip. A node that already belongs to a cluster takes no part in bootstrapping.
func (s *startup) openGossip(ctx context.Context, c *Network, belongs bool, formed formation) (err error) {
	expect := c.Expect
	if belongs {
		expect = 0
	}
	profile := membership.WAN // also for a custom transport, which simulates latency
	if len(c.Keys) == 0 && c.GossipTransport == nil {
		profile = membership.Loopback
	}
	// Bootstrap nodes must agree on these, because each computes the initial placement independently.
	terms, _ := json.Marshal(formation{Shards: s.config.Shards, Settings: s.config.Settings}) // cannot fail
	s.peers.dialler = c.newDialler()
	advertise, err := s.advertisedGossip(ctx, c)
	if err != nil {
		return err
	}
	s.peers.Gossip, err = membership.Start(membership.Config{
		Node: membership.Node{
			ID: s.identity.Node, Incarnation: s.identity.Incarnation, DataCentre: s.host.DataCentre,
			HTTP: c.HTTP, GRPC: c.GRPC, Peer: c.PeerAddress, Version: s.config.Version,
			Parent: formed.Parent, Restoring: formed.Unstarted,
		},
		Expect: expect, BootstrapSettings: string(terms), Bind: c.Gossip, Advertise: advertise, BootstrapDelay: c.Listen,
		Transport: c.GossipTransport, Keys: c.Keys, Insecure: len(c.Keys) == 0, Cluster: c.Cluster,
		Profile: profile, OnEvent: s.onGossipEvent, ShouldReconnect: s.shouldReconnect, Logger: s.host.Log,
		LookUp: s.peers.dialler.LookUp,
	})
	close(s.peers.gossiping)
	if err == nil && c.OnGossip != nil {
		c.OnGossip(s.peers.Gossip.Address())
	}
	return err
}

// shouldReconnect reports whether gossip should try to reconnect to a node, which it does unless the node was removed.
func (s *startup) shouldReconnect(node string) bool {
	known, found := s.directory.Load().Node(node)
	return !found || known.State != placement.Removed
}

// onNewIncarnation handles an incarnation mismatch found by the transport. If called is set, the peer expected a
// previous incarnation of this node. Otherwise the peer has a new incarnation that gossip may not know yet.
func (s *startup) onNewIncarnation(other transport.Peer, called bool) {
	if called {
		s.peers.Gossip.SuspendBootstrap(other.Node)
		return
	}
	s.peers.Gossip.Seek(other.Node, other.Incarnation)
}

// onGossipEvent handles a gossip event. It stops this process if it is barred, or is the later of two with the same ID,
// which could otherwise vote twice.
func (s *startup) onGossipEvent(e membership.Event) {
	<-s.peers.gossiping // events can arrive before Start returns
	s.host.Log.Info("gossip", "event", string(e.Kind), "peer", e.Member.ID, "incarnation", e.Member.Incarnation)
	if e.Kind == membership.Foreign {
		s.host.Log.Error("a node of a second cluster is running: clients that use both clusters see different data",
			"peer", e.Member.ID, "address", e.Member.Address, "cluster", fmt.Sprintf("%x", e.Member.Cluster))
	}
	if e.Kind == membership.Barred {
		s.stopBarred(e.Member)
	}
	if e.MustStop() {
		s.fatal.report(fmt.Errorf("%w: it gossips at %s, and each node needs a node-id and a data folder of its own", base.ErrDuplicateNode, e.WasAddress))
	}
	s.releases.enforce()
	s.peers.RefreshLiveness()
	s.directory.nudge()
}

func (s *startup) openTransport(c *Network) (err error) {
	config := transport.Config{
		Cluster: c.Cluster, Self: transport.Peer{Node: s.identity.Node, Incarnation: s.identity.Incarnation},
		Address: c.PeerAddress, Listener: c.Peer, Dial: s.peers.dial, TLS: c.TLS, Insecure: c.TLS == nil,
		Resolve: s.peers.addressOf, OnIncarnationMismatch: s.onNewIncarnation, Logger: s.host.Log,
		Version: versions.Protocol(s.config.Knows), LowestVersion: s.releases.lowestProtocol,
	}
	s.config.ConfigureTransport(&config)
	s.serveRestored(&config)
	s.witness.serve(&config)
	s.peers.Transport, err = transport.Open(config)
	s.peers.connectable.Store(err == nil)
	return err
}

// rejoinGossip rejoins gossip in the background, using both the configured addresses and those in the control group.
func (s *startup) rejoinGossip(ctx context.Context) {
	addresses := append([]string(nil), s.config.Network.Join...)
	for _, known := range s.directory.Load().Nodes {
		if known.ID != s.identity.Node && known.State != placement.Removed && known.Addresses.Gossip != "" {
			addresses = append(addresses, known.Addresses.Gossip)
		}
	}
	if len(addresses) == 0 {
		return
	}
	s.host.Background.Run(func() {
		late := time.AfterFunc(firstWaitWarning, func() {
			if len(s.others()) > 0 {
				return // Join is only waiting for an outdated address
			}
			s.host.Log.Warn("no gossip peer is reachable yet; check the join addresses", "waiting", s.joinWaitReason())
		})
		defer late.Stop()
		_ = s.peers.Gossip.Join(ctx, addresses) // retries until it succeeds or ctx is done
	})
}
