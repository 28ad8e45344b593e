package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus/transport"
)

// Connections implements shard.Peers with gossip for discovery and a transport for RPCs. Both are nil on a standalone
// node.
type Connections struct {
	Gossip    *membership.Gossip
	Transport *transport.Node
	host      *shard.Host
	directory *Directory
	gossiping chan struct{} // closed once gossip has started or failed to start
	// relayFor returns the server through which to reach another, or "" for the direct link.
	relayFor func(server string) string
	// connectable is set once Transport may be read. Gossip events can arrive before that.
	connectable atomic.Bool
	// live caches the servers that are alive.
	live atomic.Pointer[map[string]bool]
}

// openGossip starts gossip. A node that already belongs to a cluster takes no part in bootstrapping.
func (g startup) openGossip(c *Network, belongs bool) (err error) {
	expect := c.Expect
	if belongs {
		expect = 0
	}
	profile := membership.WAN // also for a custom transport, which simulates latency
	if len(c.Keys) == 0 && c.GossipTransport == nil {
		profile = membership.Loopback
	}
	// Bootstrap nodes must agree on these, because each computes the initial placement independently.
	terms, _ := json.Marshal(formation{Shards: g.control.config.Shards, Settings: g.control.config.Settings}) // cannot fail
	g.control.Connections.Gossip, err = membership.Start(membership.Config{
		Node: membership.Node{
			ID: g.control.identity.Node, Incarnation: g.control.identity.Incarnation, DataCentre: g.control.Host.DataCentre,
			HTTP: c.HTTP, GRPC: c.GRPC, Peer: c.PeerAddress, Version: g.control.config.Version,
		},
		Expect: expect, BootstrapSettings: string(terms), Bind: c.Gossip, Advertise: c.GossipAdvertise, BootstrapDelay: c.Listen,
		Transport: c.GossipTransport, Keys: c.Keys, Insecure: len(c.Keys) == 0, Cluster: c.Cluster,
		Profile: profile, OnEvent: g.onGossipEvent, ShouldReconnect: g.shouldReconnect, Logger: g.control.Host.Log,
	})
	close(g.control.Connections.gossiping)
	if err == nil && c.OnGossip != nil {
		c.OnGossip(g.control.Connections.Gossip.Address())
	}
	return err
}

// shouldReconnect reports whether gossip should try to reconnect to a node, which it does unless the node was removed.
func (g startup) shouldReconnect(node string) bool {
	known, found := g.control.Directory.Load().Node(node)
	return !found || known.State != placement.Removed
}

// onNewIncarnation handles an incarnation mismatch found by the transport. If called is set, the peer expected a previous
// incarnation of this node. Otherwise the peer has a new incarnation that gossip may not know yet.
func (g startup) onNewIncarnation(other transport.Peer, called bool) {
	if called {
		g.control.Connections.Gossip.SuspendBootstrap(other.Node)
		return
	}
	g.control.Connections.Gossip.Seek(other.Node, other.Incarnation)
}

// ErrDuplicateNode means that an older process is running with this node's ID, for example from a copy of its data directory.
var ErrDuplicateNode = errors.New("cluster: another process is this node")

// onGossipEvent handles a gossip event. It stops this process if it is barred, or is the later of two with the same ID, which
// could otherwise vote twice.
func (g startup) onGossipEvent(e membership.Event) {
	<-g.control.Connections.gossiping // events can arrive before Start returns
	g.control.Host.Log.Info("gossip", "event", string(e.Kind), "peer", e.Member.ID, "incarnation", e.Member.Incarnation)
	if e.Kind == membership.Foreign {
		g.control.Host.Log.Error("a node of a second cluster is running: clients that use both clusters see different data",
			"peer", e.Member.ID, "address", e.Member.Address, "cluster", fmt.Sprintf("%x", e.Member.Cluster))
	}
	if e.Kind == membership.Barred {
		g.stopBarred(e.Member)
	}
	if e.MustStop() {
		g.control.Fail(fmt.Errorf("%w: it gossips at %s, and each node needs a node-id and a data folder of its own", ErrDuplicateNode, e.WasAddress))
	}
	g.control.Connections.RefreshLiveness()
	g.control.Directory.nudge()
}

func (g startup) openTransport(c *Network) (err error) {
	dial := c.Dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", address)
		}
	}
	config := transport.Config{
		Cluster: c.Cluster, Self: transport.Peer{Node: g.control.identity.Node, Incarnation: g.control.identity.Incarnation},
		Address: c.PeerAddress, Listener: c.Peer, Dial: dial, TLS: c.TLS, Insecure: c.TLS == nil,
		Resolve: g.control.Connections.addressOf, OnIncarnationMismatch: g.onNewIncarnation, Logger: g.control.Host.Log,
	}
	g.control.config.ConfigureTransport(&config)
	g.control.Connections.Transport, err = transport.Open(config)
	g.control.Connections.connectable.Store(err == nil)
	return err
}

// addressOf resolves a server ID to its current peer address.
func (w *Connections) addressOf(id raft.ServerID) (string, bool) {
	peer, err := transport.ParseServerID(id)
	if err != nil {
		return "", false
	}
	for _, m := range w.Gossip.Members() {
		if m.ID == peer.Node && m.Incarnation == peer.Incarnation {
			return m.Peer, true
		}
	}
	return "", false
}

// Alive reports whether gossip considers a server alive, or the server responds on its peer port. Gossip alone takes a
// node for failed that has restarted at another address, until the old address has timed out.
func (w *Connections) Alive(s placement.Server) bool {
	if s.String() == w.host.Server {
		return true
	}
	live := w.live.Load()
	return live != nil && (*live)[s.String()]
}

// RefreshLiveness refreshes the cache of live servers. Every remote read checks liveness, so querying gossip each time would be
// too expensive.
func (w *Connections) RefreshLiveness() {
	if w.Gossip == nil {
		return
	}
	live := map[string]bool{}
	for _, m := range w.Gossip.Members() {
		if m.Liveness == membership.Alive {
			live[placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()] = true
		}
	}
	for _, n := range w.directory.Load().Nodes {
		server := n.Server().String()
		if _, connected := w.RoundTrip(server); connected && n.State != placement.Removed {
			live[server] = true
		}
	}
	w.live.Store(&live)
}

// Others returns the live peers' server IDs, sorted.
func (w *Connections) Others() []string {
	live := w.live.Load()
	if live == nil {
		return nil
	}
	others := slices.Sorted(maps.Keys(*live))
	return slices.DeleteFunc(others, func(server string) bool { return server == w.host.Server })
}

// Loads returns the last reported load of each server.
func (w *Connections) Loads() map[string]placement.Load {
	loads := map[string]placement.Load{}
	if w.Gossip == nil {
		return loads
	}
	for _, m := range w.Gossip.Members() {
		loads[placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()] = loadOf(m.Load)
	}
	return loads
}

func loadOf(said membership.Load) placement.Load {
	return placement.Load{
		WritesPerSecond: float64(said.WritesPerSecond), ReadsPerSecond: float64(said.ReadsPerSecond),
		CPU: float64(said.CPUPermille) / 1000, DiskUsedBytes: said.DiskUsedBytes,
		DiskFreeBytes: said.DiskFreeBytes, ReadOnly: said.ReadOnly, Slow: said.Slow,
		ClockAhead: said.ClockAhead, ClockBehind: said.ClockBehind, Stopping: said.Stopping, LinkCut: said.LinkCut,
	}
}

// RoundTrip returns the measured round-trip time to a server.
func (w *Connections) RoundTrip(server string) (time.Duration, bool) {
	if !w.connectable.Load() {
		return 0, false
	}
	return w.Transport.RTT(raft.ServerID(server))
}

// Call implements shard.Peers.
func (w *Connections) Call(ctx context.Context, server string, kind byte, body []byte) ([]byte, error) {
	return w.CallUnless(ctx, server, kind, body, failoverOf(kind))
}

// failoverOf returns the failover condition of an RPC, or nil if the caller must wait for the response.
func failoverOf(kind byte) func() bool {
	switch kind {
	case shard.CallProve, shard.CallVisible, shard.CallTurn, shard.CallView, shard.CallRead, shard.CallSearch:
		return anywhere
	}
	return nil
}

// anywhere is the failover condition for RPCs that are safe to retry. The caller never waits for an unresponsive node,
// and tries another replica or leader instead.
func anywhere() bool { return true }

// CallUnless implements shard.Peers.
func (w *Connections) CallUnless(ctx context.Context, server string, kind byte, body []byte, elsewhere func() bool) ([]byte, error) {
	if w.Transport == nil {
		return nil, transport.ErrPeerDown
	}
	ctx, hop := w.host.StartSpanKind(ctx, shard.SpanRPCClient, trace.SpanKindClient)
	if hop.On() {
		hop.Call(kind, w.host.CentreOfServer(server))
	}
	var answer []byte
	var err error
	if via := w.relayFor(server); via != "" && isRelayable(kind) {
		answer, err = w.relay(ctx, via, server, kind, body, elsewhere)
	} else {
		answer, err = w.Transport.CallWithFailover(ctx, raft.ServerID(server), kind, body, elsewhere)
	}
	hop.EndCall(answer, err)
	return answer, err
}

// Stream opens a stream to a server.
func (w *Connections) Stream(ctx context.Context, server string, kind byte, head []byte) (net.Conn, error) {
	return w.Transport.Stream(ctx, raft.ServerID(server), kind, head)
}

// CurrentTerm implements consensus.TermPeers.
func (w *Connections) CurrentTerm(ctx context.Context, group uint32, id, address string) (uint64, error) {
	return w.Transport.CurrentTerm(ctx, group, id, address)
}

// Spread implements shard.Peers.
func (w *Connections) Spread(to raft.ServerID, v transport.VisibleIndex) error {
	return w.Transport.SendVisible(to, v)
}

// Group implements shard.Peers.
func (w *Connections) Group(id shard.ShardID) (*transport.Group, error) {
	if w.Transport == nil {
		return nil, nil
	}
	return w.Transport.Group(uint32(id))
}

// Close closes the transport and then gossip.
func (w *Connections) Close() error {
	var errs []error
	if w.Transport != nil {
		errs = append(errs, w.Transport.Close())
	}
	if w.Gossip != nil {
		errs = append(errs, w.Gossip.Close())
	}
	return errors.Join(errs...)
}

// rejoinGossip rejoins gossip in the background, using both the configured addresses and those in the control group.
func (g startup) rejoinGossip(ctx context.Context) {
	addresses := append([]string(nil), g.control.config.Network.Join...)
	for _, known := range g.control.Directory.Load().Nodes {
		if known.ID != g.control.identity.Node && known.State != placement.Removed && known.Addresses.Gossip != "" {
			addresses = append(addresses, known.Addresses.Gossip)
		}
	}
	if len(addresses) == 0 {
		return
	}
	g.control.Host.Background.Run(func() {
		late := time.AfterFunc(waitsQuietly, func() {
			if len(g.others()) > 0 {
				return // Join is only waiting for an outdated address
			}
			g.control.Host.Log.Warn("no gossip peer is reachable yet; check the join addresses", "waiting", g.joinWaitReason())
		})
		defer late.Stop()
		_ = g.control.Connections.Gossip.Join(ctx, addresses) // retries until it succeeds or ctx is done
	})
}

// RotateGossipKeys replaces the gossip keys at run time; see membership.Gossip.Rotate. It does nothing on a standalone
// node.
func (g *Control) RotateGossipKeys(keys [][]byte) error {
	if g.Connections.Gossip == nil {
		return nil
	}
	return g.Connections.Gossip.Rotate(keys)
}
