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

// Connections are a node's ways to the others: gossip, which says which there are, and the transport, which carries calls.
// Both are nil on a node that stands alone.
type Connections struct {
	Gossip    *membership.Gossip
	Transport *transport.Node
	host      *shard.Host
	gossiping chan struct{} // closed when there is gossip, or will not be
	// live are the servers that answer, as gossip last said.
	live atomic.Pointer[map[string]bool]
}

// openGossip begins to gossip. A node that belongs to a cluster founds none.
func (g arrival) openGossip(c *Network, belongs bool) (err error) {
	expect := c.Expect
	if belongs {
		expect = 0
	}
	profile := membership.Wide // also with a transport of its own, which is there to put distance in
	if len(c.Keys) == 0 && c.GossipTransport == nil {
		profile = membership.Loopback
	}
	// Founders must agree on these: each works out the first placement for itself.
	terms, _ := json.Marshal(formation{Shards: g.config.Shards, Settings: g.config.Settings}) // strings and numbers
	g.Connections.Gossip, err = membership.Start(membership.Config{
		Node: membership.Node{
			ID: g.identity.Node, Incarnation: g.identity.Incarnation, DataCentre: g.DataCentre,
			HTTP: c.HTTP, GRPC: c.GRPC, Peer: c.PeerAddress, Version: g.config.Version,
		},
		Expect: expect, Terms: string(terms), Bind: c.Gossip, Advertise: c.GossipAdvertise, Listen: c.Listen,
		Transport: c.GossipTransport, Keys: c.Keys, Open: len(c.Keys) == 0, Cluster: c.Cluster,
		Profile: profile, OnEvent: g.heard, Belongs: g.isSought, Logger: g.Log,
	})
	close(g.Connections.gossiping)
	if err == nil && c.OnGossip != nil {
		c.OnGossip(g.Connections.Gossip.Address())
	}
	return err
}

// isSought reports whether gossip looks for a node that is not there: for all but removed ones.
func (g arrival) isSought(node string) bool {
	known, found := g.Directory.Load().Node(node)
	return !found || known.State != placement.Removed
}

// renewed is told by the transport that a node has a new incarnation: another one, which gossip may take for what it was
// until it looks there, or with called set this one, which has forgotten the cluster that it belonged to.
func (g arrival) renewed(other transport.Peer, called bool) {
	if called {
		g.Connections.Gossip.Claimed(other.Node)
		return
	}
	g.Connections.Gossip.Seek(other.Node, other.Incarnation)
}

// ErrCopied: another process uses this node's id, a copied data folder for instance, and
// was there first.
var ErrCopied = errors.New("cluster: another process is this node")

// heard is told by gossip what changed. Of two processes with one id the one that
// started later must stop: two raft servers of one name would vote twice.
func (g arrival) heard(e membership.Event) {
	<-g.Connections.gossiping // it may have something to tell before Start has returned
	g.Log.Info("gossip", "event", string(e.Kind), "node", e.Member.ID, "incarnation", e.Member.Incarnation)
	if e.Kind == membership.Barred {
		g.heedBarred(e.Member)
	}
	if e.MustStop() {
		g.Fail(fmt.Errorf("%w: it gossips at %s, and each node needs a node-id and a data folder of its own", ErrCopied, e.WasAddress))
	}
	g.Connections.Look()
	g.Directory.nudge()
}

func (g arrival) openTransport(c *Network) (err error) {
	dial := c.Dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", address)
		}
	}
	config := transport.Config{
		Cluster: c.Cluster, Self: transport.Peer{Node: g.identity.Node, Incarnation: g.identity.Incarnation},
		Address: c.PeerAddress, Listener: c.Peer, Dial: dial, TLS: c.TLS, Insecure: c.TLS == nil,
		Resolve: g.Connections.addressOf, OnRenewed: g.renewed, Logger: g.Log,
	}
	g.config.Attend(&config)
	g.Connections.Transport, err = transport.Open(config)
	return err
}

// addressOf is where a server is now: an address may change, a server id does not.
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

// Alive reports whether a server answers, as far as gossip knows.
func (w *Connections) Alive(s placement.Server) bool {
	if s.String() == w.host.Server {
		return true
	}
	live := w.live.Load()
	return live != nil && (*live)[s.String()]
}

// Look takes over from gossip which nodes answer. A list of all members for each question was
// too dear: every read that goes elsewhere asks.
func (w *Connections) Look() {
	if w.Gossip == nil {
		return
	}
	live := map[string]bool{}
	for _, m := range w.Gossip.Members() {
		if m.Liveness == membership.Alive {
			live[placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()] = true
		}
	}
	w.live.Store(&live)
}

// Others are the servers that answer, as far as gossip knows, in the order of their names.
func (w *Connections) Others() []string {
	live := w.live.Load()
	if live == nil {
		return nil
	}
	others := slices.Sorted(maps.Keys(*live))
	return slices.DeleteFunc(others, func(server string) bool { return server == w.host.Server })
}

// Loads are how busy the nodes said they are.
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
		ClockAhead: said.ClockAhead, ClockBehind: said.ClockBehind,
	}
}

// RoundTrip is the measured round trip to a server.
func (w *Connections) RoundTrip(server string) (time.Duration, bool) {
	if w.Transport == nil {
		return 0, false
	}
	return w.Transport.RTT(raft.ServerID(server))
}

// Call implements shard.Peers.
func (w *Connections) Call(ctx context.Context, server string, kind byte, body []byte) ([]byte, error) {
	var elsewhere func() bool
	switch kind {
	case shard.CallProve, shard.CallVisible, shard.CallTurn, shard.CallView, shard.CallRead, shard.CallSearch:
		elsewhere = anywhere
	}
	return w.CallUnless(ctx, server, kind, body, elsewhere)
}

// anywhere is for questions that change nothing. A node that stands still is not waited for: the caller asks
// another replica, or looks for the next leader.
func anywhere() bool { return true }

// CallUnless is Call that ends when the server is silent and elsewhere says that another can be asked.
func (w *Connections) CallUnless(ctx context.Context, server string, kind byte, body []byte, elsewhere func() bool) ([]byte, error) {
	if w.Transport == nil {
		return nil, transport.ErrPeerDown
	}
	ctx, hop := w.host.HopAs(ctx, shard.HopPeer, trace.SpanKindClient)
	if hop.On() {
		hop.Call(kind, w.host.CentreOfServer(server))
	}
	answer, err := w.Transport.CallUnless(ctx, raft.ServerID(server), kind, body, elsewhere)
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

// Spread tells a server what has become visible.
func (w *Connections) Spread(to raft.ServerID, v transport.Visible) error {
	return w.Transport.Spread(to, v)
}

// Group is a shard's end of raft's transport; nil on a node that stands alone.
func (w *Connections) Group(id shard.ShardID) (*transport.Group, error) {
	if w.Transport == nil {
		return nil, nil
	}
	return w.Transport.Group(uint32(id))
}

// Close ends the connections, and then gossip.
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

// rejoinGossip makes a node that was away known again: by the addresses it is given, and
// those that the control group has. It goes on in the background; the node that hears
// of it first contacts it.
func (g arrival) rejoinGossip(ctx context.Context) {
	addresses := append([]string(nil), g.config.Network.Join...)
	for _, known := range g.Directory.Load().Nodes {
		if known.ID != g.identity.Node && known.State != placement.Removed && known.Addresses.Gossip != "" {
			addresses = append(addresses, known.Addresses.Gossip)
		}
	}
	if len(addresses) == 0 {
		return
	}
	g.Run(func() {
		late := time.AfterFunc(waitsQuietly, func() { g.Log.Warn("gossip finds nobody yet", "waiting", g.forAnswer()) })
		defer late.Stop()
		_ = g.Connections.Gossip.Join(ctx, addresses) // that ends without an answer only with its context
	})
}

// RotateGossipKeys replaces the keys of gossip while the node runs, see
// membership.Gossip.Rotate. A node that stands alone has none to replace.
func (g *Control) RotateGossipKeys(keys [][]byte) error {
	if g.Connections.Gossip == nil {
		return nil
	}
	return g.Connections.Gossip.Rotate(keys)
}
