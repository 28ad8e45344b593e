package shard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/shard/detour"
	"vertebra/cluster/shard/indexer"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/cluster/shard/reach"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/index"
	"vertebra/index/engine"
	"vertebra/storage"
	"vertebra/storage/record"
)

// HostConfig configures a [Host].
type HostConfig struct {
	DataCentre  string
	Profiles    map[record.Table]*index.Profile
	Queries     map[string]index.QueryMaker
	RecallIndex candidates.RecallIndexing
	Log         *slog.Logger          // nil discards the log
	Tracer      trace.Tracer          // nil disables tracing
	Clock       Clock                 // nil means the system clock
	Disk        Disk                  // nil means a disk that is always healthy
	Scheduler   *background.Scheduler // paces background work

	ElectionTimeout time.Duration
	Limits          consensus.Limits
	// ReadLeases enables read leases.
	ReadLeases bool
	// Machine decides how leases and the age of replicas are measured.
	Machine Machine
	// Failed is called when a replica's raft group fails permanently.
	Failed func(*Replica, error)
}

// Host holds the node's resources and configuration, which all of its shards and replicas share. No field is assigned
// once a replica is open, and each part synchronises its own state.
type Host struct {
	DataCentre      string
	Started         time.Time
	Profiles        map[record.Table]*index.Profile
	Queries         map[string]index.QueryMaker
	Log             *slog.Logger
	Tracer          trace.Tracer // nil disables tracing
	ElectionTimeout time.Duration
	Limits          consensus.Limits

	Clock      ClusterClock
	Workers    BackgroundWork
	Disk       Disk
	Counts     Metrics
	ReadLeases *leasepolicy.Setting
	LeasePeers leasepolicy.Peers
	Background Background
	Chooser    detour.Chooser

	// Store and Index are set when the data directory is opened.
	Store *storage.Store
	Index *engine.Engine

	// Server is set as the node enters its cluster, and the other fields by SetCluster.
	Server string // the node's raft server id
	Peers  Peers
	Places ClusterMap

	rounds    roundBatcher
	refresher refresher
	failover  failover
	pulls     pulls
	failed    func(*Replica, error)

	pauses      pauseGuard
	voter       voter
	holderWatch holderWatch
	// leaseWanted has capacity 1, and wakes [Table.RenewLeases].
	leaseWanted chan struct{}
}

// NewHost returns a host that has no stores or peers yet. Its background work runs in a child of ctx.
func NewHost(ctx context.Context, c HostConfig) *Host {
	if c.Clock == nil {
		c.Clock = SystemClock{}
	}
	if c.Disk == nil {
		c.Disk = healthyDisk{}
	}
	ctx, stop := context.WithCancel(ctx)
	h := &Host{
		DataCentre:      c.DataCentre,
		Started:         c.Clock.Now(),
		Profiles:        c.Profiles,
		Queries:         c.Queries,
		Log:             cmp.Or(c.Log, slog.New(slog.DiscardHandler)),
		Tracer:          c.Tracer,
		ElectionTimeout: c.ElectionTimeout,
		Limits:          c.Limits,
		Clock:           ClusterClock{Base: c.Clock},
		Disk:            c.Disk,
		Counts:          newMetrics(),
		ReadLeases:      leasepolicy.NewSetting(c.ReadLeases, c.Clock.Now()),
		Background:      Background{Ctx: ctx, stop: stop},
		failed:          c.Failed,
	}
	h.Workers = BackgroundWork{Scheduler: c.Scheduler, Recalled: c.RecallIndex}
	h.Workers.Indexer = indexer.New(indexer.Config{
		Profiles: c.Profiles, Recalled: c.RecallIndex, Scheduler: c.Scheduler, Clock: c.Clock, Log: h.Log,
		Store:  func() *storage.Store { return h.Store },
		Engine: func() *engine.Engine { return h.Index },
	})
	h.rounds = roundBatcher{host: h, peers: map[string]*rounds{}}
	h.refresher = refresher{host: h}
	h.pauses = pauseGuard{clock: c.Clock, disk: c.Disk, machine: c.Machine, timing: c.Machine.Timing()}
	h.voter = voter{clock: c.Clock, shards: map[base.ShardID]*shardPromises{}}
	h.holderWatch.host = h
	h.leaseWanted = make(chan struct{}, 1)
	h.failover.host = h
	h.failover.survey = survey{host: h, shards: map[*Shard]surveyedShard{}, reports: map[string]*silenceReport{}}
	return h
}

// SetCluster gives the shards their view of the rest of the cluster. It must be called before a replica is opened.
func (h *Host) SetCluster(peers Peers, places ClusterMap) {
	h.Peers, h.Places = peers, places
}

// openGroups returns the number of the node's open replicas, including that of the control group.
func (h *Host) openGroups() int { return h.Workers.Indexer.Replicas() + 1 }

// BackgroundWork groups the work that runs off the write path.
type BackgroundWork struct {
	Scheduler *background.Scheduler
	Indexer   *indexer.Indexer
	Recalled  candidates.RecallIndexing
	Expunger  Expunger // if nil, shards are not copied as layers
}

// Peers is the transport to other nodes, which it identifies by raft server ID.
type Peers interface {
	consensus.TermPeers
	// CurrentTerms is like CurrentTerm for several groups. The term is 0 for a group that the server lacks.
	CurrentTerms(ctx context.Context, groups []uint32, server string) ([]uint64, error)
	// Call sends an RPC. After an error, the peer may or may not have received it.
	Call(ctx context.Context, server string, kind byte, req []byte) ([]byte, error)
	// CallUnless is like Call, but stops waiting if the server is unresponsive and elsewhere reports that there is an
	// alternative.
	CallUnless(ctx context.Context, server string, kind byte, req []byte, elsewhere func() bool) ([]byte, error)
	Stream(ctx context.Context, server string, kind byte, head []byte) (net.Conn, error)
	// Group returns a shard's raft transport, or nil on a standalone node.
	Group(id base.ShardID) (*transport.Group, error)
	// Spread sends a visible index to a peer, with no guarantee of delivery.
	Spread(to raft.ServerID, v transport.VisibleIndex) error
	// Alive reports whether a server is believed to be reachable. Others lists all such peers.
	Alive(server placement.Server) bool
	Others() []string
	// RoundTrip returns the smoothed round-trip time, which grows with load, or false if there is no connection.
	RoundTrip(server string) (time.Duration, bool)
	// ShortestRoundTrip is like RoundTrip, but returns the shortest recent one. It is the measure of distance.
	ShortestRoundTrip(server string) (time.Duration, bool)
	// Contact returns when this node last heard from a server directly.
	Contact(server string) transport.Contact
	// IsBusy reports whether the cores of this node or of a server are saturated.
	IsBusy(server string) bool
	// Abandon makes the pending calls treat a server as unresponsive; see CallUnless.
	Abandon(server string)
	Loads() map[string]placement.Load
}

// ClusterMap is this node's possibly stale view of the control group's state.
type ClusterMap interface {
	Replicas(id base.ShardID) []placement.Replica
	// Leader returns the preferred leader's server ID, or "" if unknown.
	Leader(id base.ShardID) string
	// Centre returns a node's data centre, or "" if unknown.
	Centre(node string) string
	// Split returns the shard's pending split.
	Split(id base.ShardID) PlannedSplit
	// Merge returns the pending merge that will absorb the shard.
	Merge(id base.ShardID) PlannedMerge
	// MayReturn reports whether a server may run again. It is false once its node has been removed or wiped.
	MayReturn(server string) bool
	// Version returns the cluster version.
	Version() int
	// Leases reports whether all the servers honour read leases.
	Leases(servers []raft.Server) bool
}

// Disk monitors the latency of disk operations and the free space.
type Disk interface {
	// RecordAppend and RecordApply record the latency of an operation that finished at now.
	RecordAppend(now time.Time, took time.Duration)
	RecordApply(now time.Time, took time.Duration)
	// CPUDelay returns how much of an operation's duration busy cores can explain.
	CPUDelay() time.Duration
	// WaitForLogSpace blocks until there is enough disk space to append to the log.
	WaitForLogSpace(ctx context.Context) error
	// IsReadOnly reports whether there is too little disk space to accept writes.
	IsReadOnly() bool
	// HasRoom reports whether there is enough disk space to keep old logs and files for a copy.
	HasRoom() bool
	// HasRoomForAbsent is like HasRoom, for the log of an absent member. It fails first, because a copy matters more.
	HasRoomForAbsent() bool
	// Hangs reports whether the disk has been stalled for some time.
	Hangs() bool
}

// healthyDisk is the [Disk] of a host whose disk is not monitored.
type healthyDisk struct{}

func (healthyDisk) RecordAppend(time.Time, time.Duration) {}
func (healthyDisk) RecordApply(time.Time, time.Duration)  {}
func (healthyDisk) CPUDelay() time.Duration               { return 0 }
func (healthyDisk) WaitForLogSpace(context.Context) error { return nil }
func (healthyDisk) IsReadOnly() bool                      { return false }
func (healthyDisk) HasRoom() bool                         { return true }
func (healthyDisk) HasRoomForAbsent() bool                { return true }
func (healthyDisk) Hangs() bool                           { return false }

// Background tracks the goroutines that the node waits for when it closes.
type Background struct {
	Ctx     context.Context // cancelled when the node closes
	stop    context.CancelFunc
	work    sync.WaitGroup
	running sync.RWMutex // orders Run against End
}

// Run starts task in a tracked goroutine. It returns false if the node is closed.
func (b *Background) Run(task func()) bool {
	b.running.RLock()
	defer b.running.RUnlock()
	if b.Ctx.Err() != nil {
		return false
	}
	b.work.Go(task)
	return true
}

// End cancels the context. Run starts nothing afterwards.
func (b *Background) End() {
	b.running.Lock()
	defer b.running.Unlock()
	b.stop()
}

// Wait waits for the tasks that Run has started. Call End first.
func (b *Background) Wait() { b.work.Wait() }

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
func (h *Host) CallAt(ctx context.Context, server string, kind byte, req []byte) ([]byte, error) {
	resp, err := h.Peers.Call(ctx, server, kind, req)
	if !errors.Is(ctx.Err(), context.Canceled) { // a read does not wait for the loser of a race
		h.noteCall(ctx, server)
	}
	if errors.Is(err, transport.ErrPeerBusy) {
		return nil, base.Retry(base.ErrOverloaded, time.Second)
	}
	if err != nil || len(resp) == 0 {
		return nil, base.ErrNoReplica
	}
	if err := rpc.Status(resp[0]).Err(); err != nil {
		return nil, err
	}
	return resp[1:], nil
}

// CallJSON is like CallAt, but encodes the request and response as JSON.
func (h *Host) CallJSON(ctx context.Context, server string, kind byte, req, resp any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	raw, err := h.CallAt(ctx, server, kind, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, resp)
}

// Detoured returns the servers that this node reaches through another, or not at all, with their routes. The caller must
// not modify the map.
func (h *Host) Detoured() reach.Routes { return h.failover.routes.Routes() }

// RemoteRoundTrip returns the distance of the farthest live node in another data centre, or 0 if there is none.
func (h *Host) RemoteRoundTrip() (longest time.Duration) {
	for _, server := range h.Peers.Others() {
		if trip, known := h.Peers.ShortestRoundTrip(server); known && h.CentreOfServer(server) != h.DataCentre {
			longest = max(longest, trip)
		}
	}
	return longest
}
