package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/consensus/condlock"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/record"
)

// replicaSet manages the node's replicas: it opens, erases and replaces them. It alone attaches replicas to the shards
// of the routing table, where requests find them without a lock.
type replicaSet struct {
	host   *shard.Host
	table  *shard.Table
	dir    *datadir.Dir
	config replicaSetConfig

	// mu serialises opening, closing and erasing replicas, and updates to the stored [datadir.Holdings].
	mu      condlock.Mutex
	opened  chan struct{} // closed once the stored replicas are open, or startup has failed
	opening sync.Once
}

// replicaSetConfig is what a [replicaSet] needs from the rest of the node.
type replicaSetConfig struct {
	standalone bool
	directory  *control.Directory
	// open opens a shard's state, together with its jobs.
	open func(*shard.Shard) (*shard.Replica, error)
	// firstServers returns a shard's raft configuration at bootstrap.
	firstServers func(base.ShardID) []raft.Server
	// fail reports a fatal error.
	fail func(error)
}

func newReplicaSet(table *shard.Table, dir *datadir.Dir, config replicaSetConfig) *replicaSet {
	return &replicaSet{host: table.Host, table: table, dir: dir, config: config, opened: make(chan struct{})}
}

// isOpen reports whether startup has finished opening the stored replicas.
func (rs *replicaSet) isOpen() bool {
	select {
	case <-rs.opened:
		return true
	default:
		return false
	}
}

// awaitOpen waits until isOpen is true. It returns false if ctx is done first.
func (rs *replicaSet) awaitOpen(ctx context.Context) bool {
	select {
	case <-rs.opened:
		return true
	case <-ctx.Done():
		return false
	}
}

// replica returns the local replica of a group, or nil if none is open.
func (rs *replicaSet) replica(group uint32) *shard.Replica {
	if !rs.isOpen() {
		return nil
	}
	if s := rs.table.ShardByID(base.ShardID(min(group, base.MaxShardID+1))); s != nil {
		return s.Local()
	}
	return nil
}

// close closes all replicas. The node's background work must have ended.
func (rs *replicaSet) close() error {
	var errs []error
	for _, s := range append(rs.table.Retired(), rs.table.Shards()...) {
		if r := s.Local(); r != nil {
			errs = append(errs, r.Close())
		}
	}
	return errors.Join(errs...)
}

func (rs *replicaSet) holdings() (datadir.Holdings, error) {
	raw, err := rs.host.Store.Log(0).Stable(datadir.HoldingsKey)
	if err != nil || raw == nil {
		return nil, err
	}
	list := datadir.Holdings{}
	return list, json.Unmarshal(raw, &list)
}

func (rs *replicaSet) saveHolding(id base.ShardID, what datadir.Holding) error {
	list, err := rs.holdings()
	if err != nil {
		return err
	}
	if what == (datadir.Holding{}) {
		delete(list, id)
	} else {
		list[id] = what
	}
	return rs.saveHoldings(list)
}

func (rs *replicaSet) saveHoldings(list datadir.Holdings) error {
	raw, err := json.Marshal(list)
	if err != nil {
		return err
	}
	values := map[string][]byte{datadir.HoldingsKey: raw}
	if claims := rs.table.Claims(); claims != nil {
		if values[shard.ClaimsKey], err = json.Marshal(claims); err != nil {
			return err
		}
	}
	return rs.host.Store.Log(0).SetStables(values)
}

// openReplicas opens the stored replicas or, on the first start, those in the initial placement. The control group
// opens first, because it determines which others may be erased.
func (rs *replicaSet) openReplicas(initial placement.Placement) error {
	defer rs.markOpened()
	rs.mu.Lock()
	defer rs.mu.Unlock()
	list, err := rs.holdings()
	if err != nil {
		return err
	}
	if list == nil { // an empty list is different: the node may have been drained
		if list, err = rs.saveInitialHoldings(initial); err != nil {
			return err
		}
	}
	var claims []shard.Claim
	if raw, err := rs.host.Store.Log(0).Stable(shard.ClaimsKey); err != nil {
		return err
	} else if len(raw) > 0 {
		if err := json.Unmarshal(raw, &claims); err != nil {
			return fmt.Errorf("cluster: cannot decode the shards' slot ranges: %w", err)
		}
	}
	rs.table.ApplyClaims(claims...)
	open, err := rs.settleMerges(list)
	if err != nil {
		return err
	}
	opened := make([]*shard.Replica, 0, len(open))
	for _, id := range open {
		if rs.table.ShardByID(id) == nil { // it was recovered before the node had opened it
			stored, err := rs.host.Store.OpenAllShards()
			rs.table.ApplyClaims(shard.ClaimsOf(stored)...)
			if err != nil {
				return err
			}
		}
		if rs.table.ShardByID(id) == nil {
			return fmt.Errorf("%w: the data directory holds shard %d but not its slot range", base.ErrDamaged, id)
		}
		if was := list[id]; was.How == datadir.Erasing {
			if rs.mayEraseLater(id) {
				rs.host.Background.Run(func() { rs.resumeErase(rs.host.Background.Ctx, id) }) // waits for rs.mu
				continue
			}
			next := afterErase(was)
			if err := rs.erase(rs.host.Background.Ctx, id, next); err != nil {
				return fmt.Errorf("cluster: shard %d: %w", id, err)
			}
			if next.How == "" {
				continue
			}
		}
		r, err := rs.config.open(rs.table.ShardByID(id))
		if err != nil {
			return fmt.Errorf("cluster: shard %d: %w", id, err)
		}
		opened = append(opened, r)
	}
	for _, r := range opened {
		r.Shard.Attach(r)
	}
	rs.markOpened()
	for _, r := range opened {
		if unfinished, err := r.RestorePending(); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", r.ID, err)
		} else if unfinished && rs.config.standalone {
			return fmt.Errorf("%w: the state of shard %d is missing, and its log no longer has all of it: no other node has the data: restore the folder from a backup", base.ErrDamaged, r.ID)
		} else if unfinished {
			r.Go(func() { rs.rejoin(r) })
			continue
		}
		var first []raft.Server
		if list[r.ID].How == datadir.Bootstrapped {
			first = rs.config.firstServers(r.ID)
		}
		if err := r.Join(first); err != nil {
			if errors.Is(err, consensus.ErrLogLost) && !rs.config.standalone { // the store mistook a corrupt record for a torn write
				rs.dir.ReportDamage(storage.LogDir, storage.LogDir, "entries that were stored are missing")
			}
			return fmt.Errorf("cluster: shard %d: %w", r.ID, err)
		}
	}
	return nil
}

// saveInitialHoldings records a new node's replicas. A bootstrap node gets its share of the initial placement, and a joining node
// gets only an empty replica of the control group. It uses a single write, because a partial list would leave shards
// without an expected voter.
func (rs *replicaSet) saveInitialHoldings(initial placement.Placement) (datadir.Holdings, error) {
	list := datadir.Holdings{0: {How: datadir.Added}}
	self, err := placement.ParseServer(rs.host.Server)
	if err != nil {
		return nil, err
	}
	for _, r := range initial.ReplicasOn(self) {
		list[base.ShardID(r.Shard)] = datadir.Holding{How: datadir.Bootstrapped}
	}
	return list, rs.saveHoldings(list)
}

// markOpened releases the goroutines that are waiting for the replicas to open.
func (rs *replicaSet) markOpened() { rs.opening.Do(func() { close(rs.opened) }) }

// restoreRetryDelay is the delay before a node retries fetching a snapshot.
const restoreRetryDelay = 5 * time.Second

// rejoin joins the group of a replica whose snapshot transfer was interrupted by a restart. It runs in the background,
// because the transfer may take minutes and cannot proceed while the disk is full or no peer has the state.
func (rs *replicaSet) rejoin(r *shard.Replica) {
	for {
		err := r.Join(nil)
		if r.Ctx.Err() != nil {
			if g := r.Group(); g != nil { // Replica.Close may have run before the group existed
				_ = g.Close(context.Background())
			}
			return
		}
		if !errors.Is(err, consensus.ErrNotRestored) {
			if err != nil {
				rs.config.fail(fmt.Errorf("cluster: shard %d: %w", r.ID, err))
			}
			return
		}
		rs.host.Log.Warn("cannot complete a shard's snapshot transfer; will retry", "shard", r.ID, "error", err)
		pacing.SleepOn(r.Ctx, rs.host.Clock.Base, restoreRetryDelay)
	}
}

// openEmpty opens an empty replica that a leader is about to add, erasing any old data for the shard. An existing empty
// replica is kept. It first waits for placement version q.Version, or tidy would erase the replica again.
//
// The request is idempotent for each move, so that a delayed or retrying planner cannot erase a replica that the group
// already depends on.
func (rs *replicaSet) openEmpty(ctx context.Context, q control.OpenRequest) error {
	id := q.Shard
	if id > 0 {
		if err := rs.awaitPlacement(ctx, q.Version); err != nil {
			return err
		}
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	list, err := rs.holdings()
	if err != nil {
		return err
	}
	s := rs.table.ShardByID(id)
	if s == nil {
		return rpc.ErrPeerCodec
	}
	open := s.Local()
	switch was := list[id]; {
	case open != nil && was.Move == q.Move:
		return nil
	case was.Move > q.Move:
		return &base.RefusedError{Reason: fmt.Sprintf("move %d is over", q.Move)}
	case open != nil && open.Empty():
		return rs.saveHolding(id, datadir.Holding{How: datadir.Added, Move: q.Move})
	}
	_, err = rs.resetReplica(ctx, s, datadir.Holding{How: datadir.Added, Move: q.Move})
	return err
}

// resetReplica erases the node's data for a shard and opens an empty replica. rs.mu must be held.
func (rs *replicaSet) resetReplica(ctx context.Context, s *shard.Shard, as datadir.Holding) (*shard.Replica, error) {
	// A local replica that has not applied a split yet still owns the slots, and may create this shard from them.
	if claim := s.Claim(); s.IsRetired() || rs.awaitsMerge(s.ID) || rs.host.Store.CheckSlotsFree(storage.ShardID(s.ID), claim.Low, claim.High) != nil {
		return nil, base.Retry(base.ErrUnavailable, time.Second)
	}
	if err := rs.erase(ctx, s.ID, as); err != nil {
		return nil, err
	}
	r, err := rs.config.open(s)
	if err != nil {
		return nil, err
	}
	s.Attach(r)
	if err := r.Join(nil); err != nil {
		s.Detach()
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// awaitPlacement waits until the local placement is at least the given version.
func (rs *replicaSet) awaitPlacement(ctx context.Context, version uint64) error {
	if e := rs.config.directory.Load(); e.Stored && e.Placement.Version >= version {
		return nil
	}
	control := rs.table.ShardByID(0).Local()
	if control == nil || control.Group() == nil {
		return base.Retry(base.ErrUnavailable, time.Second)
	}
	if err := control.ReadBarrier(ctx); err != nil {
		return err
	}
	if e := rs.config.directory.Load(); !e.Stored || e.Placement.Version < version {
		return base.Retry(base.ErrUnavailable, time.Second)
	}
	return nil
}

// erase removes a replica's state, log and search documents, and then records next in its place. It first marks the
// replica as being erased, so that startup finishes the job after a crash. rs.mu must be held.
func (rs *replicaSet) erase(ctx context.Context, id base.ShardID, next datadir.Holding) error {
	if err := rs.saveHolding(id, datadir.Holding{How: datadir.Erasing, Move: next.Move, Leader: next.Leader}); err != nil {
		return err
	}
	if s := rs.table.ShardByID(id); s != nil { // nil if it was merged away before the node started
		if r := s.Detach(); r != nil {
			if err := r.Close(); err != nil {
				return err
			}
		}
	}
	faultpoint.Reach(ctx, faultpoint.ReplicaErasing)
	var leader consensus.LogEnd
	if next.Leader != nil {
		leader = *next.Leader
	}
	if err := consensus.SaveDivergedElectionState(rs.host.Store.Log(uint32(id)), leader); err != nil {
		return err
	}
	if state := rs.host.Store.LookupShard(storage.ShardID(id)); state != nil && id > 0 { // nil if another shard owns its slots
		if err := rs.host.Workers.Indexer.Erase(ctx, state); err != nil {
			return shard.FromIndex(err)
		}
	}
	if err := rs.host.Store.DropShard(storage.ShardID(id)); err != nil {
		return err
	}
	next.Leader = nil
	return rs.saveHolding(id, next)
}

// tidyEvery is the interval between checks for surplus replicas when the placement has not changed.
const tidyEvery = 5 * time.Second

// tidyLoop erases replicas that are no longer in the placement, until ctx is done.
func (rs *replicaSet) tidyLoop(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-rs.host.Clock.Base.After(tidyEvery):
		case <-ctx.Done():
			return
		}
		if err := rs.tidy(ctx); err != nil && ctx.Err() == nil {
			rs.host.Log.Warn("cannot erase a replica that has left the node; will retry", "error", err)
		}
	}
}

// tidy erases the replicas that the placement does not assign to this node. It first confirms that the placement is
// current. A stale one could make the node erase a replica that it has just received, and with it a vote.
func (rs *replicaSet) tidy(ctx context.Context) error {
	if len(rs.surplus()) == 0 {
		return nil
	}
	control := rs.table.ShardByID(0).Local()
	if control == nil || control.Group() == nil {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, shard.LeaderTimeout)
	defer cancel()
	if err := control.ReadBarrier(bounded); err != nil {
		return nil // tidyLoop will retry
	}
	var errs []error
	for _, id := range rs.surplus() {
		errs = append(errs, rs.eraseSurplus(ctx, id))
	}
	return errors.Join(errs...)
}

// eraseSurplus erases a replica if it is still surplus under rs.mu, which prevents a concurrent open.
func (rs *replicaSet) eraseSurplus(ctx context.Context, id base.ShardID) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !slices.Contains(rs.surplus(), id) {
		return nil
	}
	rs.host.Log.Info("erasing a replica that has left the node", "shard", id)
	return rs.erase(ctx, id, datadir.Holding{})
}

// surplus returns the local replicas that the placement does not assign to this node.
func (rs *replicaSet) surplus() (ids []base.ShardID) {
	e := rs.config.directory.Load()
	self, err := placement.ParseServer(rs.host.Server)
	if err != nil || !e.Stored {
		return nil
	}
	list, err := rs.holdings()
	if err != nil {
		return nil
	}
	for _, s := range rs.table.Shards()[1:] {
		of, known := e.Placement.Shard(placement.ShardID(s.ID))
		if !known || of.Unobserved() {
			continue // just created by a split
		}
		if r := s.Local(); r != nil && r.Group() != nil && r.Group().LastIndex()>>record.EraBits > of.Configured>>record.EraBits {
			continue // the replica was restored, and the placement predates the restore
		}
		if r := s.Local(); rs.awaitsMerge(s.ID) || r != nil && !rs.host.Store.Has(r.State.ID()) {
			continue // being merged away
		}
		halfErased := list[s.ID].How == datadir.Erasing // an interrupted erase
		if (s.Local() != nil || halfErased) && !isAssigned(e.Placement, placement.ShardID(s.ID), self) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// isAssigned reports whether a server has, or is about to get, a replica.
func isAssigned(now placement.Placement, id placement.ShardID, server placement.Server) bool {
	if slices.ContainsFunc(now.ReplicasOf(id), func(r placement.Replica) bool { return r.Server == server }) {
		return true
	}
	move, moving := now.MoveOf(id)
	return moving && move.Add == server && !move.Abandoned
}
