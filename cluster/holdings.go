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

	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/transfer"
	"vertebra/consensus"
	"vertebra/consensus/condlock"
	"vertebra/storage"
)

// holder manages the node's replicas. It opens, erases and replaces them, serves their snapshots, and dispatches
// transport events to them.
type holder struct {
	control         *control.Control
	folder          *datadir.Folder
	standalone      bool                       // the node is standalone
	externalNotices func() []placement.Problem // Config.Notices; may be nil
	// mu serialises opening, closing and erasing replicas, and updates to the stored [datadir.Holdings].
	mu        condlock.Mutex
	snapshots *transfer.Source
	// copyBytesPerSecond is the initial rate limit for sending snapshots.
	copyBytesPerSecond int64
	opened             chan struct{} // closed once the stored replicas are open, or startup has failed
	opening            sync.Once
}

func (h *holder) holdings() (datadir.Holdings, error) {
	raw, err := h.control.Host.Store.Log(0).Stable(datadir.HoldingsKey)
	if err != nil || raw == nil {
		return nil, err
	}
	has := datadir.Holdings{}
	return has, json.Unmarshal(raw, &has)
}

func (h *holder) saveHolding(id ShardID, what datadir.Holding) error {
	has, err := h.holdings()
	if err != nil {
		return err
	}
	if what == (datadir.Holding{}) {
		delete(has, id)
	} else {
		has[id] = what
	}
	return h.saveHoldings(has)
}

func (h *holder) saveHoldings(has datadir.Holdings) error {
	raw, err := json.Marshal(has)
	if err != nil {
		return err
	}
	notes := map[string][]byte{datadir.HoldingsKey: raw}
	if claims := h.control.Table.Claims(); claims != nil {
		if notes[shard.ClaimsKey], err = json.Marshal(claims); err != nil {
			return err
		}
	}
	return h.control.Host.Store.Log(0).SetStables(notes)
}

// openReplicas opens the stored replicas or, on the first start, those in the initial placement. The control group
// opens first, because it determines which others may be erased.
func (h *holder) openReplicas() error {
	defer h.markOpened()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.snapshots = h.newSnapshotSource()
	has, err := h.holdings()
	if err != nil {
		return err
	}
	if has == nil { // an empty list is different: the node may have been drained
		if has, err = h.saveInitialHoldings(); err != nil {
			return err
		}
	}
	var claims []shard.Claim
	if raw, err := h.control.Host.Store.Log(0).Stable(shard.ClaimsKey); err != nil {
		return err
	} else if len(raw) > 0 {
		if err := json.Unmarshal(raw, &claims); err != nil {
			return fmt.Errorf("cluster: the slots of the shards: %w", err)
		}
	}
	h.control.Table.ApplyClaims(claims...)
	open, err := h.settleMerges(has)
	if err != nil {
		return err
	}
	opened := make([]*shard.Replica, 0, len(open))
	for _, id := range open {
		if h.control.Table.ShardByID(id) == nil { // it was recovered before the node had opened it
			stored, err := h.control.Host.Store.OpenAllShards()
			if h.control.Table.ApplyClaims(shard.ClaimsOf(stored)...); err != nil {
				return err
			}
		}
		if h.control.Table.ShardByID(id) == nil {
			return fmt.Errorf("%w: the data directory holds shard %d but not its slot range", datadir.ErrDamaged, id)
		}
		if was := has[id]; was.How == datadir.Erasing {
			next := datadir.Holding{}
			if was.Leader != nil {
				next = datadir.Holding{How: datadir.Added, Move: was.Move, Leader: was.Leader}
			}
			if err := h.erase(h.control.Host.Background.Ctx, id, next); err != nil {
				return fmt.Errorf("cluster: shard %d: %w", id, err)
			}
			if next.How == "" {
				continue
			}
		}
		r, err := h.openReplica(h.control.Table.ShardByID(id))
		if err != nil {
			return fmt.Errorf("cluster: shard %d: %w", id, err)
		}
		opened = append(opened, r)
	}
	for _, r := range opened {
		r.Shard.Local.Store(r)
	}
	h.markOpened()
	for _, r := range opened {
		if unfinished, err := consensus.RestorePending(h.control.Host.Store.Log(uint32(r.ID)), shard.Machine{Replica: r}); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", r.ID, err)
		} else if unfinished && h.standalone {
			return fmt.Errorf("%w: the state of shard %d is missing, and its log no longer has all of it: no other node has the data: restore the folder from a backup", datadir.ErrDamaged, r.ID)
		} else if unfinished {
			r.Work.Go(func() { h.rejoin(r) })
			continue
		}
		var first []raft.Server
		if has[r.ID].How == datadir.Bootstrapped {
			first = h.control.FirstServers(r.ID)
		}
		if err := r.Join(first); err != nil {
			if errors.Is(err, consensus.ErrLogLost) && !h.standalone { // the store mistook a corrupt record for a torn write
				h.folder.ReportDamage(storage.LogDir, storage.LogDir, "entries that were stored are missing")
			}
			return fmt.Errorf("cluster: shard %d: %w", r.ID, err)
		}
	}
	return nil
}

// saveInitialHoldings records a new node's replicas. A bootstrap node gets its share of the initial placement, and a joining node
// gets only an empty replica of the control group. It uses a single write, because a partial list would leave shards
// without an expected voter.
func (h *holder) saveInitialHoldings() (datadir.Holdings, error) {
	has := datadir.Holdings{0: {How: datadir.Added}}
	self, err := placement.ParseServer(h.control.Host.Server)
	if err != nil {
		return nil, err
	}
	for _, r := range h.control.First.ReplicasOn(self) {
		has[ShardID(r.Shard)] = datadir.Holding{How: datadir.Bootstrapped}
	}
	return has, h.saveHoldings(has)
}

// openReplica opens the local replica of a shard.
func (h *holder) openReplica(s *shard.Shard) (*shard.Replica, error) {
	if s.ID == 0 {
		return s.OpenReplica(h.control.Jobs.Begin, h.control)
	}
	return s.OpenReplica(h.control.Jobs.Begin, nil)
}

// markOpened releases the goroutines that are waiting for the replicas to open.
func (h *holder) markOpened() { h.opening.Do(func() { close(h.opened) }) }

// restoreRetryDelay is the delay before a node retries fetching a snapshot.
const restoreRetryDelay = 5 * time.Second

// rejoin joins the group of a replica whose snapshot transfer was interrupted by a restart. It runs in the background,
// because the transfer may take minutes and cannot proceed while the disk is full or no peer has the state.
func (h *holder) rejoin(r *shard.Replica) {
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
				h.control.Fail(fmt.Errorf("cluster: shard %d: %w", r.ID, err))
			}
			return
		}
		h.control.Host.Log.Warn("cannot complete a shard's snapshot transfer; will retry", "shard", r.ID, "error", err)
		select {
		case <-h.control.Host.Clock.Base.After(restoreRetryDelay):
		case <-r.Ctx.Done():
		}
	}
}

// openEmpty opens an empty replica that a leader is about to add, erasing any old data for the shard. An existing empty
// replica is kept. It first waits for placement version q.Version, or tidy would erase the replica again.
//
// The request is idempotent for each move, so that a delayed or retrying planner cannot erase a replica that the group
// already depends on.
func (h *holder) openEmpty(ctx context.Context, q control.OpenRequest) error {
	id := q.Shard
	if id > 0 {
		if err := h.awaitPlacement(ctx, q.Version); err != nil {
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	has, err := h.holdings()
	if err != nil {
		return err
	}
	s := h.control.Table.ShardByID(id)
	if s == nil {
		return shard.ErrPeerCodec
	}
	open := s.Local.Load()
	switch was := has[id]; {
	case open != nil && was.Move == q.Move:
		return nil
	case was.Move > q.Move:
		return &control.RefusedError{Reason: fmt.Sprintf("move %d is over", q.Move)}
	case open != nil && open.Empty():
		return h.saveHolding(id, datadir.Holding{How: datadir.Added, Move: q.Move})
	}
	_, err = h.resetReplica(ctx, s, datadir.Holding{How: datadir.Added, Move: q.Move})
	return err
}

// resetReplica erases the node's data for a shard and opens an empty replica. h.mu must be held.
func (h *holder) resetReplica(ctx context.Context, s *shard.Shard, as datadir.Holding) (*shard.Replica, error) {
	// A local replica that has not applied a split yet still owns the slots, and may create this shard from them.
	if claim := s.Claim(); s.IsRetired() || h.awaitsMerge(s.ID) || h.control.Host.Store.CheckSlotsFree(storage.ShardID(s.ID), claim.Low, claim.High) != nil {
		return nil, shard.Retry(ErrUnavailable, time.Second)
	}
	if err := h.erase(ctx, s.ID, as); err != nil {
		return nil, err
	}
	r, err := h.openReplica(s)
	if err != nil {
		return nil, err
	}
	s.Local.Store(r)
	if err := r.Join(nil); err != nil {
		s.Local.Store(nil)
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// awaitPlacement waits until the local placement is at least the given version.
func (h *holder) awaitPlacement(ctx context.Context, version uint64) error {
	if e := h.control.Directory.Load(); e.Stored && e.Placement.Version >= version {
		return nil
	}
	control := h.control.Table.ShardByID(0).Local.Load()
	if control == nil || control.Group() == nil {
		return shard.Retry(ErrUnavailable, time.Second)
	}
	if err := control.ReadBarrier(ctx); err != nil {
		return err
	}
	if e := h.control.Directory.Load(); !e.Stored || e.Placement.Version < version {
		return shard.Retry(ErrUnavailable, time.Second)
	}
	return nil
}

// erase removes a replica's state, log and search documents, and then records next in its place. It first marks the
// replica as being erased, so that startup finishes the job after a crash. h.mu must be held.
func (h *holder) erase(ctx context.Context, id ShardID, next datadir.Holding) error {
	if err := h.saveHolding(id, datadir.Holding{How: datadir.Erasing, Move: next.Move, Leader: next.Leader}); err != nil {
		return err
	}
	if s := h.control.Table.ShardByID(id); s != nil { // nil if it was merged away before the node started
		if r := s.Local.Swap(nil); r != nil {
			if err := r.Close(); err != nil {
				return err
			}
		}
	}
	var leader consensus.LogEnd
	if next.Leader != nil {
		leader = *next.Leader
	}
	if err := consensus.SaveDivergedElectionState(h.control.Host.Store.Log(uint32(id)), leader); err != nil {
		return err
	}
	if state := h.control.Host.Store.LookupShard(storage.ShardID(id)); state != nil && id > 0 { // nil if another shard owns its slots
		if err := h.control.Host.Workers.Indexer.Erase(ctx, state); err != nil {
			return err
		}
	}
	if err := h.control.Host.Store.DropShard(storage.ShardID(id)); err != nil {
		return err
	}
	next.Leader = nil
	return h.saveHolding(id, next)
}

// tidyEvery is the interval between checks for surplus replicas when the placement has not changed.
const tidyEvery = 5 * time.Second

// tidyLoop erases replicas that are no longer in the placement, until ctx is done.
func (h *holder) tidyLoop(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-h.control.Host.Clock.Base.After(tidyEvery):
		case <-ctx.Done():
			return
		}
		if err := h.tidy(ctx); err != nil && ctx.Err() == nil {
			h.control.Host.Log.Warn("cannot erase a replica that has left the node; will retry", "error", err)
		}
	}
}

// tidy erases the replicas that the placement does not assign to this node. It first confirms that the placement is
// current. A stale one could make the node erase a replica that it has just received, and with it a vote.
func (h *holder) tidy(ctx context.Context) error {
	if len(h.surplus()) == 0 {
		return nil
	}
	control := h.control.Table.ShardByID(0).Local.Load()
	if control == nil || control.Group() == nil {
		return nil
	}
	proving, cancel := context.WithTimeout(ctx, shard.LeaderTimeout)
	defer cancel()
	if err := control.ReadBarrier(proving); err != nil {
		return nil // tidyLoop will retry
	}
	var errs []error
	for _, id := range h.surplus() {
		errs = append(errs, h.eraseSurplus(ctx, id))
	}
	return errors.Join(errs...)
}

// eraseSurplus erases a replica if it is still surplus under h.mu, which prevents a concurrent open.
func (h *holder) eraseSurplus(ctx context.Context, id ShardID) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Contains(h.surplus(), id) {
		return nil
	}
	h.control.Host.Log.Info("erasing a replica that has left the node", "shard", id)
	return h.erase(ctx, id, datadir.Holding{})
}

// surplus returns the local replicas that the placement does not assign to this node.
func (h *holder) surplus() (ids []ShardID) {
	e := h.control.Directory.Load()
	self, err := placement.ParseServer(h.control.Host.Server)
	if err != nil || !e.Stored {
		return nil
	}
	has, err := h.holdings()
	if err != nil {
		return nil
	}
	for _, s := range h.control.Table.Shards()[1:] {
		of, known := e.Placement.Shard(placement.ShardID(s.ID))
		if !known || of.Unobserved() {
			continue // just created by a split
		}
		if r := s.Local.Load(); r != nil && r.Group() != nil && r.Group().LastIndex()>>datadir.EraBits > of.Configured>>datadir.EraBits {
			continue // the replica was restored, and the placement predates the restore
		}
		if r := s.Local.Load(); h.awaitsMerge(s.ID) || r != nil && !h.control.Host.Store.Has(r.State.ID()) {
			continue // being merged away
		}
		half := has[s.ID].How == datadir.Erasing // an interrupted erase
		if (s.Local.Load() != nil || half) && !isAssigned(e.Placement, placement.ShardID(s.ID), self) {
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
	move, under := now.MoveOf(id)
	return under && move.Add == server && !move.Abandoned
}
