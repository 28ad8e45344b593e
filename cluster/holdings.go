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
	"vertebra/cluster/folder"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/transfer"
	"vertebra/consensus"
	"vertebra/consensus/condlock"
	"vertebra/storage"
)

// holder has the replicas that are on this node: it opens, erases and replaces them, sends their states to other nodes,
// and tells them what comes by the transport.
type holder struct {
	*control.Control
	folder *folder.Folder
	alone  bool                       // there are no other nodes
	given  func() []placement.Problem // what is wrong with what the node was given; may be nil
	// mu guards the opening and erasing of replicas, and the note of them. It is held while a replica closes.
	mu        condlock.Mutex
	snapshots *transfer.Source
	// copyBytesPerSecond bounds what is sent of states.
	copyBytesPerSecond int64
	opened             chan struct{} // closed when the replicas of the folder are here, or will not be
	opening            sync.Once
}

// holdings is the node's durable note of the replicas that it has. The placement says
// what it ought to have, and can be behind what it was told to open.
type holdings map[ShardID]holding

// holding is how a replica came to the node.
type holding struct {
	How how `json:"how"`
	// Move is the id of the move that last had the replica opened here: what an earlier move
	// still asks for comes too late.
	Move uint64 `json:"move,omitempty"`
	// Leader is of a replica that is being erased to begin anew, since it has diverged from its group: see
	// consensus.LeaveDiverged.
	Leader *consensus.LogEnd `json:"leader,omitempty"`
}

type how string

const (
	// founded: with the cluster, so that the group's first configuration is known here.
	founded how = "founded"
	// added: to a group that there was, whose leader says who is in it.
	added how = "added"
	// erasing: the replica is being taken from the node, and may be half gone.
	erasing how = "erasing"
)

const holdingsNote = "replicas"

func (h *holder) holdings() (holdings, error) {
	raw, err := h.Store.Log(0).Stable(holdingsNote)
	if err != nil || raw == nil {
		return nil, err
	}
	has := holdings{}
	return has, json.Unmarshal(raw, &has)
}

func (h *holder) noteHolding(id ShardID, what holding) error {
	has, err := h.holdings()
	if err != nil {
		return err
	}
	if what == (holding{}) {
		delete(has, id)
	} else {
		has[id] = what
	}
	return h.noteHoldings(has)
}

func (h *holder) noteHoldings(has holdings) error {
	raw, err := json.Marshal(has)
	if err != nil {
		return err
	}
	notes := map[string][]byte{holdingsNote: raw}
	if claims := h.Claims(); claims != nil {
		if notes[shard.ClaimsNote], err = json.Marshal(claims); err != nil {
			return err
		}
	}
	return h.Store.Log(0).SetStables(notes)
}

// openReplicas opens what the folder holds: at the first start what the first placement
// says. The control group comes first, since it says what may go again.
func (h *holder) openReplicas() error {
	defer h.openedOnce()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.snapshots = h.newSnapshotSource()
	has, err := h.holdings()
	if err != nil {
		return err
	}
	if has == nil { // and not one that is empty: a node may have given everything away
		if has, err = h.holdFirst(); err != nil {
			return err
		}
	}
	var claims []shard.Claim
	if raw, err := h.Store.Log(0).Stable(shard.ClaimsNote); err != nil {
		return err
	} else if len(raw) > 0 {
		if err := json.Unmarshal(raw, &claims); err != nil {
			return fmt.Errorf("cluster: the slots of the shards: %w", err)
		}
	}
	h.Learn(claims...)
	open, err := h.settleMerges(has)
	if err != nil {
		return err
	}
	opened := make([]*shard.Replica, 0, len(open))
	for _, id := range open {
		if h.Numbered(id) == nil { // it was recovered before the node had opened it
			stored, err := h.Store.Stored()
			if h.Learn(shard.ClaimsOf(stored)...); err != nil {
				return err
			}
		}
		if h.Numbered(id) == nil {
			return fmt.Errorf("%w: the folder holds shard %d, and does not say which slots that has", folder.ErrDamaged, id)
		}
		if was := has[id]; was.How == erasing {
			next := holding{}
			if was.Leader != nil {
				next = holding{How: added, Move: was.Move, Leader: was.Leader}
			}
			if err := h.erase(h.Ctx, id, next); err != nil {
				return fmt.Errorf("cluster: shard %d: %w", id, err)
			}
			if next.How == "" {
				continue
			}
		}
		r, err := h.openReplica(h.Numbered(id))
		if err != nil {
			return fmt.Errorf("cluster: shard %d: %w", id, err)
		}
		opened = append(opened, r)
	}
	for _, r := range opened {
		r.Shard.Held.Store(r)
	}
	h.openedOnce()
	for _, r := range opened {
		if unfinished, err := consensus.Unfinished(h.Store.Log(uint32(r.ID)), shard.Machine{Replica: r}); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", r.ID, err)
		} else if unfinished && h.alone {
			return fmt.Errorf("%w: the state of shard %d is missing, and its log no longer has all of it: no other node has the data: restore the folder from a backup", folder.ErrDamaged, r.ID)
		} else if unfinished {
			r.Work.Go(func() { h.rejoin(r) })
			continue
		}
		var first []raft.Server
		if has[r.ID].How == founded {
			first = h.FirstServers(r.ID)
		}
		if err := r.Join(first); err != nil {
			if errors.Is(err, consensus.ErrLogLost) && !h.alone { // the database took a damaged record for one that was being written
				h.folder.Noticed(storage.LogFolder, storage.LogFolder, "entries that were stored are missing")
			}
			return fmt.Errorf("cluster: shard %d: %w", r.ID, err)
		}
	}
	return nil
}

// holdFirst notes what a node holds that has just come to its cluster: as a founder its
// part, and else the control group, empty, which it follows from when it is added. One
// write: half of it would leave shards without a voter that they count on.
func (h *holder) holdFirst() (holdings, error) {
	has := holdings{0: {How: added}}
	self, err := placement.ParseServer(h.Server)
	if err != nil {
		return nil, err
	}
	for _, r := range h.First.Holds(self) {
		has[ShardID(r.Shard)] = holding{How: founded}
	}
	return has, h.noteHoldings(has)
}

// openReplica opens what the node has of a shard.
func (h *holder) openReplica(s *shard.Shard) (*shard.Replica, error) {
	if s.ID == 0 {
		return s.OpenReplica(h.Begin, h.Control)
	}
	return s.OpenReplica(h.Begin, nil)
}

// openedOnce says that the replicas are here, or will not be: nobody may wait for them
// any longer.
func (h *holder) openedOnce() { h.opening.Do(func() { close(h.opened) }) }

// restoreAgain is how long a node waits before it tries again to get a state.
const restoreAgain = 5 * time.Second

// rejoin is join for a replica whose state was on its way when the node ended. The rest may take
// minutes, and cannot come while the disk is full or nobody has it: the node and its other
// replicas do not wait for that.
func (h *holder) rejoin(r *shard.Replica) {
	for {
		err := r.Join(nil)
		if r.Ctx.Err() != nil {
			if g := r.Group(); g != nil { // the one that closed the replica may have seen no group
				_ = g.Close(context.Background())
			}
			return
		}
		if !errors.Is(err, consensus.ErrNotRestored) {
			if err != nil {
				h.Fail(fmt.Errorf("cluster: shard %d: %w", r.ID, err))
			}
			return
		}
		h.Log.Warn("the state of a shard is still to come", "shard", r.ID, "error", err)
		select {
		case <-h.Clock.Base.After(restoreAgain):
		case <-r.Ctx.Done():
		}
	}
}

// openEmpty makes room for a replica that a leader is about to add: what the node may
// still have of an earlier stay is erased first. A replica that is here and empty stays.
// The placement of that version says so; it must be known here, or tidy would take the
// replica away again.
//
// Each move opens a replica once. Asked again for the same move it is open already: a
// planner that was held up, or that has not heard of its first try, must not have a
// replica erased that others count on by now.
func (h *holder) openEmpty(ctx context.Context, q control.OpenRequest) error {
	id := q.Shard
	if id > 0 {
		if err := h.knowPlacement(ctx, q.Version); err != nil {
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	has, err := h.holdings()
	if err != nil {
		return err
	}
	s := h.Numbered(id)
	if s == nil {
		return shard.ErrPeerCodec
	}
	open := s.Held.Load()
	switch was := has[id]; {
	case open != nil && was.Move == q.Move:
		return nil
	case was.Move > q.Move:
		return &control.RefusedError{Reason: fmt.Sprintf("move %d is over", q.Move)}
	case open != nil && open.Empty():
		return h.noteHolding(id, holding{How: added, Move: q.Move})
	}
	_, err = h.beginAnew(ctx, s, holding{How: added, Move: q.Move})
	return err
}

// beginAnew erases what the node has of a shard and opens an empty replica. The caller has h.mu.
func (h *holder) beginAnew(ctx context.Context, s *shard.Shard, as holding) (*shard.Replica, error) {
	// A replica here that is behind a split still has the slots, and may yet make this shard of them.
	if claim := s.Claim(); s.IsRetired() || h.isAwaited(s.ID) || h.Store.Unclaimed(storage.ShardID(s.ID), claim.Low, claim.High) != nil {
		return nil, shard.Retry(ErrUnavailable, time.Second)
	}
	if err := h.erase(ctx, s.ID, as); err != nil {
		return nil, err
	}
	r, err := h.openReplica(s)
	if err != nil {
		return nil, err
	}
	s.Held.Store(r)
	if err := r.Join(nil); err != nil {
		s.Held.Store(nil)
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// knowPlacement returns when a version of the placement is known here.
func (h *holder) knowPlacement(ctx context.Context, version uint64) error {
	if e := h.Directory.Load(); e.Stored && e.Placement.Version >= version {
		return nil
	}
	control := h.Numbered(0).Held.Load()
	if control == nil || control.Group() == nil {
		return shard.Retry(ErrUnavailable, time.Second)
	}
	if err := control.Prove(ctx); err != nil {
		return err
	}
	if e := h.Directory.Load(); !e.Stored || e.Placement.Version < version {
		return shard.Retry(ErrUnavailable, time.Second)
	}
	return nil
}

// erase takes a replica from the node, with its log and its part of the search index.
// The note goes first and last, so that what a crash leaves is erased at the next start;
// next is what it says then. The caller has h.mu.
func (h *holder) erase(ctx context.Context, id ShardID, next holding) error {
	if err := h.noteHolding(id, holding{How: erasing, Move: next.Move, Leader: next.Leader}); err != nil {
		return err
	}
	if s := h.Numbered(id); s != nil { // nil: it was absorbed before the node began
		if r := s.Held.Swap(nil); r != nil {
			if err := r.Close(); err != nil {
				return err
			}
		}
	}
	var leader consensus.LogEnd
	if next.Leader != nil {
		leader = *next.Leader
	}
	if err := consensus.LeaveDiverged(h.Store.Log(uint32(id)), leader); err != nil {
		return err
	}
	if state := h.Store.Opened(storage.ShardID(id)); state != nil && id > 0 { // nil: its slots are another's
		if err := h.Indexer.Erase(ctx, state); err != nil {
			return err
		}
	}
	if err := h.Store.DropShard(storage.ShardID(id)); err != nil {
		return err
	}
	next.Leader = nil
	return h.noteHolding(id, next)
}

// tidyEvery is how often a node looks, without being told, whether it holds what it
// should not.
const tidyEvery = 5 * time.Second

// tidyLoop erases replicas that the placement does not name any more.
func (h *holder) tidyLoop(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-h.Clock.Base.After(tidyEvery):
		case <-ctx.Done():
			return
		}
		if err := h.tidy(ctx); err != nil && ctx.Err() == nil {
			h.Log.Warn("a replica that has left the node is not erased yet", "error", err)
		}
	}
}

// tidy erases what the placement does not give to this node. That must be the
// placement of now: one from before a move would have the node throw away what it was
// just given, and with it a vote.
func (h *holder) tidy(ctx context.Context) error {
	if len(h.surplus()) == 0 {
		return nil
	}
	control := h.Numbered(0).Held.Load()
	if control == nil || control.Group() == nil {
		return nil
	}
	proving, cancel := context.WithTimeout(ctx, shard.LeaderPatience)
	defer cancel()
	if err := control.Prove(proving); err != nil {
		return nil // asked again in a moment
	}
	var errs []error
	for _, id := range h.surplus() {
		errs = append(errs, h.eraseSurplus(ctx, id))
	}
	return errors.Join(errs...)
}

// eraseSurplus looks once more where no replica can be opened meanwhile.
func (h *holder) eraseSurplus(ctx context.Context, id ShardID) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Contains(h.surplus(), id) {
		return nil
	}
	h.Log.Info("erasing a replica that has left the node", "shard", id)
	return h.erase(ctx, id, holding{})
}

// surplus lists the replicas here that the placement has no place for.
func (h *holder) surplus() (ids []ShardID) {
	e := h.Directory.Load()
	self, err := placement.ParseServer(h.Server)
	if err != nil || !e.Stored {
		return nil
	}
	has, err := h.holdings()
	if err != nil {
		return nil
	}
	for _, s := range h.Shards()[1:] {
		of, known := e.Placement.Shard(placement.ShardID(s.ID))
		if !known || of.Unobserved() {
			continue // a split has just made it
		}
		if r := s.Held.Load(); r != nil && r.Group() != nil && r.Group().LastIndex()>>eraBits > of.Configured>>eraBits {
			continue // it was restored here, and the placement is still that of the history before
		}
		if r := s.Held.Load(); h.isAwaited(s.ID) || r != nil && !h.Store.Has(r.State.ID()) {
			continue // a merge ends it
		}
		half := has[s.ID].How == erasing // an erasure that did not come to its end
		if (s.Held.Load() != nil || half) && !wants(e.Placement, placement.ShardID(s.ID), self) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// wants reports whether a server has, or is about to get, a replica.
func wants(now placement.Placement, id placement.ShardID, server placement.Server) bool {
	if slices.ContainsFunc(now.ReplicasOf(id), func(r placement.Replica) bool { return r.Server == server }) {
		return true
	}
	move, under := now.MoveOf(id)
	return under && move.Add == server && !move.Abandoned
}
