package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/transfer"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/storage"
)

// StreamSnapshot is the stream kind for snapshot transfers.
const StreamSnapshot byte = 1

// ReplaceState pulls and installs a snapshot at or above index atLeast. It runs on the apply loop, so no entry is
// applied concurrently.
func (r *Replica) ReplaceState(atLeast uint64) (err error) {
	if r.Host.Disk.IsReadOnly() {
		return base.ErrReadOnly // the leader will offer the snapshot again
	}
	r.asFollower.current.Store(false)
	if t := r.Shard.table; !r.reshaping.wantsCopy.Swap(true) && t != nil {
		t.notify() // a local replica of an absorbed shard may have to be dropped first
	}
	hop := startSnapshotSpan(r)
	defer func() { hop.End(err) }()
	r.copying.begin(r.Clock.Base.Now(), atLeast)
	defer func() { r.copying.end(r.Clock.Base.Now(), err == nil) }()
	if expunger := r.Host.Workers.Expunger; expunger != nil {
		defer expunger.BeginCopy(r.ID)()
	}
	importer, manifest, err := r.pull(atLeast)
	if err != nil {
		return err
	}
	hop.snapshot(manifest)
	if err := r.Host.Workers.Indexer.Discard(&r.Indexing); err != nil {
		return FromIndex(err)
	}
	defer r.Host.Workers.Indexer.Resume(&r.Indexing)
	_, err = importer.Commit(nil)
	if errors.Is(err, storage.ErrInstalling) { // only a restart can complete it
		return fmt.Errorf("%w: %w", consensus.ErrFailed, err)
	}
	if err != nil {
		return fmt.Errorf("cluster: shard %d: %w", r.ID, err)
	}
	r.asFollower.goal.Store(r.asFollower.announced.Load())
	r.MarkStale() // a poll that was in flight may have marked the old state as current
	r.reshaping.wantsCopy.Store(false)
	if r.Lease.pending != nil {
		r.Lease.pending.Cover(r.State.AppliedIndex())
	}
	r.feed.fed.Store(r.State.AppliedIndex())
	if r.settings != nil {
		if err := r.settings.ReloadControl(r.State); err != nil {
			return err
		}
	}
	r.Host.Log.Info("installed a snapshot from another node", "shard", r.ID, "index", manifest.Index, "bytes", manifest.Bytes(),
		"layers", manifest.Layered)
	r.AdvanceVisible()
	return nil
}

// errCopyStalled ends a pull for which the log is no longer retained. The leader then offers a newer snapshot, and the
// parts that have not changed are kept.
var errCopyStalled = errors.New("cluster: the snapshot transfer has stalled")

// pull fetches a snapshot at or above index atLeast.
func (r *Replica) pull(atLeast uint64) (*storage.Importer, storage.Manifest, error) {
	ctx, abandon := context.WithCancelCause(r.Ctx)
	defer abandon(nil)
	from, layers := &SnapshotSources{Replica: r}, &layerChoice{replica: r}
	defer r.Host.pulls.move(r.ID, "")
	gauge := r.Host.Counts.pulledBytes.WithLabelValues(strconv.Itoa(int(r.ID)))
	return transfer.Pull(ctx, from.dial, r.Host.Store, transfer.PullRequest{
		Shard: storage.ShardID(r.ID), MinIndex: atLeast, Clock: r.Clock.Base, Logger: r.Host.Log,
		Cores: r.Host.Workers.Scheduler.CopyCores, HasRoom: func() bool { return !r.Host.Disk.IsReadOnly() },
		HasAlternative: from.hasAlternative, IsSlow: from.isSlow, Layers: layers.wanted, Admit: layers.admit,
		NewPace: func() func(context.Context) error { return r.Host.Workers.Scheduler.Worker(background.Copy).Pace },
	}, func(p transfer.Progress) {
		from.recordProgress(p)
		gauge.Set(float64(p.Bytes))
		if r.copying.note(r.Clock.Base.Now(), p) {
			abandon(errCopyStalled)
		}
	})
}

// SnapshotSources chooses the replica from which to pull a snapshot, nearest first. After a disconnection it retries
// the same source, which still has the missing parts, unless a second connection fails without progress. Among
// neighbours, or else among the others, it avoids a source from which the node is pulling another shard, so that a
// repair uses all of them. It leaves a slow source for an idle one.
type SnapshotSources struct {
	Replica *Replica
	asked   string         // the last server dialled
	failed  map[string]int // failures per server
	// received is the byte count at the last failure, and broken counts the failures since it last grew.
	received uint64
	broken   int
	rates    sourceRates
}

// recordProgress penalises the current source if it returned an error or is making no progress.
func (s *SnapshotSources) recordProgress(p transfer.Progress) {
	s.rates.note(p)
	if p.LastErr == nil || errors.Is(p.LastErr, ErrLayersNotAdmitted) {
		return
	}
	if errors.Is(p.LastErr, transfer.ErrSlow) {
		s.asked, s.broken = s.rates.faster, 0
		return
	}
	if errors.Is(p.LastErr, transfer.ErrBusy) && s.isNeighbour(s.asked) {
		return // its turn will come, and a copy from another data centre would load the link between them
	}
	if p.Received > s.received {
		s.received, s.broken = p.Received, 0
	}
	s.broken++
	var refused *transfer.RemoteError
	if errors.As(p.LastErr, &refused) || errors.Is(p.LastErr, transport.ErrPeerDown) || errors.Is(p.LastErr, transfer.ErrStalled) || s.broken > 1 {
		if s.failed == nil {
			s.failed = map[string]int{}
		}
		s.failed[s.asked]++
		s.broken = 0
	}
}

// isNeighbour reports whether a server is in this node's data centre.
func (s *SnapshotSources) isNeighbour(server string) bool {
	return s.Replica.Host.CentreOfServer(server) == s.Replica.Host.DataCentre
}

// hasAlternative reports whether the next dial goes to another source, which has not failed yet.
func (s *SnapshotSources) hasAlternative() bool {
	servers := s.Servers()
	return len(servers) > 0 && servers[0] != s.asked && s.failed[servers[0]] == 0
}

// choose returns the source for the next dial, or "" if there is none, and records that the node pulls from it.
func (s *SnapshotSources) choose() string {
	pulls := &s.Replica.Host.pulls
	pulls.choosing.Lock()
	defer pulls.choosing.Unlock()
	servers := s.Servers()
	if len(servers) == 0 {
		return ""
	}
	pulls.move(s.Replica.ID, servers[0])
	return servers[0]
}

func (s *SnapshotSources) dial(ctx context.Context, head []byte) (net.Conn, error) {
	server := s.choose()
	if server == "" {
		return nil, transport.ErrPeerDown
	}
	s.asked = server
	conn, err := s.Replica.Host.Peers.Stream(ctx, s.asked, StreamSnapshot, head)
	if err == nil {
		s.Replica.copying.connected()
	}
	return conn, err
}

// penalty returns the failures of a source. A node that reports itself as slow counts as having failed twice.
func (s *SnapshotSources) penalty(server string) int {
	if s.Replica.Host.Peers.Loads()[server].Slow {
		return s.failed[server] + 2
	}
	return s.failed[server]
}

// Servers lists the sources, best first.
func (s *SnapshotSources) Servers() (servers []string) {
	for _, at := range s.Replica.Shard.RemoteReplicas() {
		servers = append(servers, at.Server)
	}
	if leader := s.Replica.Shard.Leader(); leader != "" && leader != s.Replica.Server {
		servers = append(servers, leader) // the local placement may not list it yet
	}
	// Without the control group's state, the known replicas may be missing or obsolete. Every node holds that group, so
	// try them all.
	if len(servers) == 0 || s.Replica.ID == 0 {
		for _, other := range s.Replica.Host.Peers.Others() {
			if !slices.Contains(servers, other) {
				servers = append(servers, other)
			}
		}
	}
	// A pull that has begun stays with its source, which has its snapshot open.
	distance := func(server string) int {
		switch {
		case server == s.asked:
			return 0
		case s.isNeighbour(server):
			return 1
		}
		return 2
	}
	shared := s.Replica.Host.pulls.count
	slices.SortStableFunc(servers, func(a, b string) int {
		return cmp.Or(s.penalty(a)-s.penalty(b), distance(a)-distance(b), shared(a)-shared(b))
	})
	return servers
}

// pulls holds the source of each shard that a node is pulling. It is safe for concurrent use.
type pulls struct {
	// choosing is held while a pull chooses its source, so that two that begin together see each other.
	choosing sync.Mutex

	mu      sync.Mutex
	sources map[base.ShardID]string
}

// move records a shard's source, or that its pull has ended if server is "".
func (p *pulls) move(id base.ShardID, server string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if server == "" {
		delete(p.sources, id)
		return
	}
	if p.sources == nil {
		p.sources = map[base.ShardID]string{}
	}
	p.sources[id] = server
}

// count returns the number of data shards that are pulled from a server. The control group is too small to matter.
func (p *pulls) count(server string) (count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, source := range p.sources {
		if id != 0 && source == server {
			count++
		}
	}
	return count
}
