package shard

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/background"
	"vertebra/cluster/placement"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Host holds the node's resources and configuration, which all of its shards and replicas share.
type Host struct {
	Server     string // the node's raft server id
	DataCentre string
	Started    time.Time
	Profiles   map[record.Table]*index.Profile
	Queries    map[string]index.QueryMaker
	Log        *slog.Logger
	Tracer     trace.Tracer // nil disables tracing

	Clock      ClusterClock
	Store      *storage.Store
	Index      *index.Engine
	Workers    BackgroundWork
	Peers      Peers
	Places     ClusterMap
	Disk       Disk
	Contention Contention
	Counts     Metrics
	Rounds     roundBatcher
	Hedge      hedge

	ElectionTimeout time.Duration
	Limits          consensus.Limits
	// Failed is called when a replica's raft group fails permanently.
	Failed func(*Replica, error)

	// ReadLeases controls when local replicas request read leases.
	ReadLeases LeaseSetting
	// EarlierLeases reports whether a previous leader of a data shard may have granted leases that are still valid.
	EarlierLeases func() bool
	// Retiring is set during shutdown, when the node neither requests nor grants read leases.
	Retiring   atomic.Bool
	Background Background
}

// BackgroundWork groups the work that runs off the write path.
type BackgroundWork struct {
	Scheduler *background.Scheduler
	Indexer   Indexer
	Recalled  RecallIndexing
	searches  searchGate
}

// Peers is the transport to other nodes, which it identifies by raft server ID.
type Peers interface {
	consensus.TermPeers
	// Call sends an RPC. After an error, the peer may or may not have received it.
	Call(ctx context.Context, server string, kind byte, question []byte) ([]byte, error)
	// CallUnless is like Call, but stops waiting if the server is unresponsive and elsewhere reports that there is an
	// alternative.
	CallUnless(ctx context.Context, server string, kind byte, question []byte, elsewhere func() bool) ([]byte, error)
	Stream(ctx context.Context, server string, kind byte, head []byte) (net.Conn, error)
	// Group returns a shard's raft transport, or nil on a standalone node.
	Group(id ShardID) (*transport.Group, error)
	// Spread sends a visible index to a peer, with no guarantee of delivery.
	Spread(to raft.ServerID, v transport.VisibleIndex) error
	// Alive reports whether a server is believed to be reachable. Others lists all such peers.
	Alive(server placement.Server) bool
	Others() []string
	// RoundTrip returns the measured round-trip time, or false if there is no connection.
	RoundTrip(server string) (time.Duration, bool)
	Loads() map[string]placement.Load
}

// ClusterMap is this node's possibly stale view of the control group's state.
type ClusterMap interface {
	Replicas(id ShardID) []placement.Replica
	// Leader returns the preferred leader's server ID, or "" if unknown.
	Leader(id ShardID) string
	// Centre returns a node's data centre, or "" if unknown.
	Centre(node string) string
	// Split returns the shard's pending split.
	Split(id ShardID) PlannedSplit
	// Merge returns the pending merge that will absorb the shard.
	Merge(id ShardID) PlannedMerge
	// Version returns the cluster version.
	Version() int
	// Leases reports whether all the servers honour read leases.
	Leases(servers []raft.Server) bool
}

// Disk monitors the latency of disk operations and the free space.
type Disk interface {
	// Starts records the start time of an operation in under. Ends clears it and records the latency.
	Starts(under *atomic.Int64) time.Duration
	Ends(under *atomic.Int64, began time.Duration, of func(*SlowDetector) *Latencies)
	// WaitForLogSpace blocks until there is enough disk space to append to the log.
	WaitForLogSpace(ctx context.Context) error
	// IsReadOnly reports whether there is too little disk space to accept writes.
	IsReadOnly() bool
	// Hangs reports whether the disk has been stalled for some time.
	Hangs() bool
}

// Background tracks the goroutines that the node waits for when it closes.
type Background struct {
	Ctx     context.Context // cancelled when the node closes
	Stop    context.CancelFunc
	Work    sync.WaitGroup
	running sync.RWMutex // orders Run against End
}

// Run starts task in a tracked goroutine. It returns false if the node is closed.
func (b *Background) Run(task func()) bool {
	b.running.RLock()
	defer b.running.RUnlock()
	if b.Ctx.Err() != nil {
		return false
	}
	b.Work.Go(task)
	return true
}

// End cancels the context. Run starts nothing afterwards.
func (b *Background) End() {
	b.running.Lock()
	defer b.running.Unlock()
	b.Stop()
}

// Uptime returns the monotonic time from the node's start to at.
func (h *Host) Uptime(at time.Time) time.Duration { return at.Sub(h.Started) }

// CentreOfServer returns a server's data centre, or "" if unknown.
func (h *Host) CentreOfServer(server string) string {
	peer, err := transport.ParseServerID(raft.ServerID(server))
	if err != nil {
		return ""
	}
	return h.Places.Centre(peer.Node)
}

// CallAt sends an RPC and converts the response's status byte to an error.
func (h *Host) CallAt(ctx context.Context, server string, kind byte, question []byte) ([]byte, error) {
	answer, err := h.Peers.Call(ctx, server, kind, question)
	if err != nil || len(answer) == 0 {
		return nil, ErrNoReplica
	}
	if err := RPCStatus(answer[0]).err(); err != nil {
		return nil, err
	}
	return answer[1:], nil
}

// CallJSON is like CallAt, but encodes the request and response as JSON.
func (h *Host) CallJSON(ctx context.Context, server string, kind byte, question, answer any) error {
	body, err := json.Marshal(question)
	if err != nil {
		return err
	}
	raw, err := h.CallAt(ctx, server, kind, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, answer)
}

// HandleJSON decodes a JSON request from [Host.CallJSON], calls the handler and encodes its result.
func HandleJSON[Q, A any](question []byte, answer func(Q) (A, error)) ([]byte, error) {
	var q Q
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, ErrPeerCodec
	}
	a, err := answer(q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

// RemoteRoundTrip returns the longest round trip to a live node in another data centre, or 0 if there is none.
func (h *Host) RemoteRoundTrip() (longest time.Duration) {
	for _, server := range h.Peers.Others() {
		if trip, known := h.Peers.RoundTrip(server); known && h.CentreOfServer(server) != h.DataCentre {
			longest = max(longest, trip)
		}
	}
	return longest
}
