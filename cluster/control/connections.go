package control

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus/dial"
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
	// dialler resolves the names of peers. It is set before gossip starts.
	dialler *dial.Dialer
	// connectable is set once Transport may be read. Gossip events can arrive before that.
	connectable atomic.Bool
	// live caches the servers that are alive.
	live atomic.Pointer[map[string]bool]
}

// members returns the nodes that gossip knows, or nil on a standalone node.
func (w *Connections) members() []membership.Member {
	if w.Gossip == nil {
		return nil
	}
	return w.Gossip.Members()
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

// RefreshLiveness refreshes the cache of live servers. Every remote read checks liveness, so querying gossip each time
// would be too expensive.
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

// IsBusy implements shard.Peers and health.Network.
func (w *Connections) IsBusy(server string) bool {
	return slices.ContainsFunc(w.members(), func(m membership.Member) bool {
		id := placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()
		return m.Load.Saturated && (id == server || id == w.host.Server)
	})
}

func loadOf(load membership.Load) placement.Load {
	return placement.Load{
		WritesPerSecond: float64(load.WritesPerSecond), ReadsPerSecond: float64(load.ReadsPerSecond),
		CPU: float64(load.CPUPermille) / 1000, DiskUsedBytes: load.DiskUsedBytes,
		DiskFreeBytes: load.DiskFreeBytes, ReadOnly: load.ReadOnly, Slow: load.Slow,
		ClockAhead: load.ClockAhead, ClockBehind: load.ClockBehind, Stopping: load.Stopping, LinkCut: load.LinkCut,
	}
}

// RoundTrip returns the measured round-trip time to a server.
func (w *Connections) RoundTrip(server string) (time.Duration, bool) {
	if !w.connectable.Load() {
		return 0, false
	}
	return w.Transport.RTT(raft.ServerID(server))
}

// ShortestRoundTrip returns the shortest recent round trip to a server.
func (w *Connections) ShortestRoundTrip(server string) (time.Duration, bool) {
	if !w.connectable.Load() {
		return 0, false
	}
	return w.Transport.ShortestRTT(raft.ServerID(server))
}

// Call implements shard.Peers.
func (w *Connections) Call(ctx context.Context, server string, kind byte, body []byte) ([]byte, error) {
	return w.CallUnless(ctx, server, kind, body, failoverOf(kind))
}

// failoverOf returns the failover condition of an RPC, or nil if the caller must wait for the response.
func failoverOf(kind byte) func() bool {
	switch kind &^ rpc.Timed {
	case rpc.CallProve, rpc.CallVisible, rpc.CallTurn, rpc.CallView, rpc.CallHintedView, rpc.CallRead,
		rpc.CallSearch:
		return anywhere
	case rpc.CallPropose, rpc.CallProposeAll, rpc.CallProposeNear: // at a relay, whose caller finds the next leader
		return anywhere
	}
	return nil
}

// anywhere is the failover condition for RPCs that are safe to retry. The caller never waits for an unresponsive node,
// and tries another replica or leader instead.
func anywhere() bool { return true }

// CallUnless implements shard.Peers.
func (w *Connections) CallUnless(
	ctx context.Context, server string, kind byte, body []byte, elsewhere func() bool,
) ([]byte, error) {
	if w.Transport == nil {
		return nil, transport.ErrPeerDown
	}
	ctx, hop := w.host.StartSpanKind(ctx, shard.SpanRPCClient, trace.SpanKindClient)
	if hop.On() {
		hop.Call(kind, w.host.CentreOfServer(server))
	}
	resp, err := rpc.TimeCall(ctx, server, kind, func(kind byte) ([]byte, error) {
		if via := w.host.Relay(server); via != "" && isRelayable(kind) {
			w.host.NoteDetour(ctx, server)
			return w.relay(ctx, via, server, kind, body, elsewhere)
		}
		return w.Transport.CallWithFailover(ctx, raft.ServerID(server), kind, body, elsewhere)
	})
	hop.EndCall(resp, err)
	return resp, err
}

// Stream opens a stream to a server.
func (w *Connections) Stream(ctx context.Context, server string, kind byte, head []byte) (net.Conn, error) {
	return w.Transport.Stream(ctx, raft.ServerID(server), kind, head)
}

// CurrentTerm implements consensus.TermPeers.
func (w *Connections) CurrentTerm(ctx context.Context, group uint32, id, address string) (uint64, error) {
	return w.Transport.CurrentTerm(ctx, group, id, address)
}

// CurrentTerms implements shard.Peers.
func (w *Connections) CurrentTerms(ctx context.Context, groups []uint32, server string) ([]uint64, error) {
	return w.Transport.CurrentTerms(ctx, groups, server)
}

// Spread implements shard.Peers.
func (w *Connections) Spread(to raft.ServerID, v transport.VisibleIndex) error {
	return w.Transport.SendVisible(to, v)
}

// Group implements shard.Peers.
func (w *Connections) Group(id base.ShardID) (*transport.Group, error) {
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

// RotateGossipKeys replaces the gossip keys at run time; see membership.Gossip.Rotate. It does nothing on a standalone
// node.
func (g *Control) RotateGossipKeys(keys [][]byte) error {
	if g.Connections.Gossip == nil {
		return nil
	}
	return g.Connections.Gossip.Rotate(keys)
}
