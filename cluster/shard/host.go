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

// Host is all that shards and replicas know of the node that they are on. They share one.
type Host struct {
	Server     string // the node's raft server id
	DataCentre string
	Started    time.Time
	Profiles   map[record.Table]*index.Profile
	Queries    map[string]index.QueryMaker
	Log        *slog.Logger
	Tracer     trace.Tracer // nil: no spans are made

	Clock ClusterClock
	Store *storage.Store
	Index *index.Engine
	Beside
	Peers     Peers
	Places    Map
	Disk      Disk
	Scheduler *background.Scheduler
	Contention
	Counts Counts
	Rounds roundsOf
	Hedge  hedge

	ElectionTimeout time.Duration
	Limits          consensus.Limits
	// Failed is told that a replica's group has ended for good.
	Failed func(*Replica, error)

	// ReadLeases says when replicas here take read leases.
	ReadLeases LeaseSetting
	// EarlierLeases reports whether leases may last that were given by an earlier leader of a data shard.
	EarlierLeases func() bool
	// Retiring: the node is closing, and takes and gives no read leases.
	Retiring atomic.Bool
	Background
}

// Beside is the work that no write waits for.
type Beside struct {
	Indexer  Indexer
	Recalled Recalled
}

// Peers is the way to the other nodes, which are named by their raft server ids.
type Peers interface {
	consensus.TermPeers
	// Call asks a node. After an error it cannot be known whether the node has seen the question.
	Call(ctx context.Context, server string, kind byte, question []byte) ([]byte, error)
	// CallUnless is Call that ends when the server is silent and elsewhere says that another can be asked.
	CallUnless(ctx context.Context, server string, kind byte, question []byte, elsewhere func() bool) ([]byte, error)
	Stream(ctx context.Context, server string, kind byte, head []byte) (net.Conn, error)
	// Group is a shard's end of raft's transport; nil on a node that stands alone.
	Group(id ShardID) (*transport.Group, error)
	// Spread tells a node what has become visible, if it can be reached.
	Spread(to raft.ServerID, v transport.Visible) error
	// Alive reports whether a server answers, as far as is known, and others lists those that do.
	Alive(server placement.Server) bool
	Others() []string
	// RoundTrip is measured; false when there is no connection.
	RoundTrip(server string) (time.Duration, bool)
	Loads() map[string]placement.Load
}

// Map is what the control group says, as far as it is known here.
type Map interface {
	Replicas(id ShardID) []placement.Replica
	// Leader is the server that ought to lead; "" when that is not known.
	Leader(id ShardID) string
	// Centre is the data centre that a node is in; "" when that is not known.
	Centre(node string) string
	// Split is the split of a shard that is under way.
	Split(id ShardID) PlannedSplit
	// Merge is the merge that is to end a shard.
	Merge(id ShardID) PlannedMerge
	// Version is the cluster version.
	Version() int
	// Leases reports whether all servers heed read leases.
	Leases(servers []raft.Server) bool
}

// Disk is told what waits for the disk, and knows how the disk is.
type Disk interface {
	// Starts notes in under that something begins; ends that it is over, and how long it took.
	Starts(under *atomic.Int64) time.Duration
	Ends(under *atomic.Int64, began time.Duration, of func(*Pacer) *Latencies)
	// RoomForLog returns when there is room to append.
	RoomForLog(ctx context.Context) error
	// IsReadOnly: there is too little room to take writes.
	IsReadOnly() bool
	// Hangs: the disk has stood still for a while.
	Hangs() bool
}

// Background is the work that goes on beside callers. Closing the node waits for it.
type Background struct {
	Ctx     context.Context // ends with the node
	Stop    context.CancelFunc
	Work    sync.WaitGroup
	running sync.RWMutex // between what begins work and what ends it
}

// Run begins work that Close waits for; false when the node is closed.
func (b *Background) Run(task func()) bool {
	b.running.RLock()
	defer b.running.RUnlock()
	if b.Ctx.Err() != nil {
		return false
	}
	b.Work.Go(task)
	return true
}

// End ends the context, after which no work begins.
func (b *Background) End() {
	b.running.Lock()
	defer b.running.Unlock()
	b.Stop()
}

// Uptime is for how long the node has run at a time, by the monotonic clock.
func (h *Host) Uptime(at time.Time) time.Duration { return at.Sub(h.Started) }

// CentreOfServer is where a server stands; "" is not known.
func (h *Host) CentreOfServer(server string) string {
	peer, err := transport.ParseServerID(raft.ServerID(server))
	if err != nil {
		return ""
	}
	return h.Places.Centre(peer.Node)
}

// CallAt asks one node, and turns the verdict that its answer begins with into an error.
func (h *Host) CallAt(ctx context.Context, server string, kind byte, question []byte) ([]byte, error) {
	answer, err := h.Peers.Call(ctx, server, kind, question)
	if err != nil || len(answer) == 0 {
		return nil, ErrNotHeld
	}
	if err := Verdict(answer[0]).err(); err != nil {
		return nil, err
	}
	return answer[1:], nil
}

// Ask is CallAt with JSON.
func (h *Host) Ask(ctx context.Context, server string, kind byte, question, answer any) error {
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

// AnswerJSON answers what another node sent with Ask.
func AnswerJSON[Q, A any](question []byte, answer func(Q) (A, error)) ([]byte, error) {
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
