package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/consensus"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/record"
)

// The leaders of both shards drive a merge from package jobs, and storage applies it.

// PlannedMerge is the placement's plan to absorb a shard. The zero value means that there is none.
type PlannedMerge struct {
	// Generation belongs to the absorbed shard, and IntoGeneration to the surviving shard Into.
	Generation, IntoGeneration uint32
	Into                       base.ShardID
	// Moving means that a replica of either shard is being moved.
	Moving bool
}

// MaxLogGap is the largest gap that RaiseLog has to fill. For a larger one, the placement reverses the merge.
const MaxLogGap = placement.MaxLogGap

// MergeRequest asks a node whether it is ready for the next step of the merge of Shard into another.
type MergeRequest struct {
	Shard base.ShardID `json:"shard"`
	Into  base.ShardID `json:"into"`
	// Frozen is the log index at which Shard was frozen; 0 asks whether it may be.
	Frozen uint64 `json:"frozen,omitempty"`
	// Generation and IntoGeneration are the generations required for the freeze. The leader of Into also extends its
	// log to index Above.
	Generation     uint32 `json:"generation,omitempty"`
	IntoGeneration uint32 `json:"intoGeneration,omitempty"`
	Above          uint64 `json:"above,omitempty"`
}

// HandleMerge handles a MergeRequest. Before the freeze, a node is ready if both replicas have finished any earlier
// split or merge and compaction is keeping up. After the freeze, it is ready once the frozen state is durable. It
// flushes in both phases so that the second flush, which blocks requests, is short.
func (t *Table) HandleMerge(ctx context.Context, q MergeRequest) (ready bool, err error) {
	var both [2]*Replica
	for i, id := range []base.ShardID{q.Shard, q.Into} {
		if s := t.ShardByID(id); s != nil {
			both[i] = s.Local()
		}
		if both[i] == nil || both[i].Group() == nil {
			return false, nil
		}
	}
	ends, into := both[0], both[1]
	if q.Frozen != 0 {
		if err := ends.Visible.Wait(ctx, q.Frozen); err != nil || ends.State.Bounds().FrozenAt != q.Frozen {
			return false, err
		}
		return true, ends.State.Flush()
	}
	if t.Host.Store.CompactionBacklogged() {
		return false, nil
	}
	for i, generation := range []uint32{q.Generation, q.IntoGeneration} {
		r := both[i]
		if b := r.State.Bounds(); r.behind() || b.Generation != generation || b.PendingChild != 0 || b.MigratingKeys() || b.MergeTarget != 0 || !r.IsSearchable() {
			return false, nil
		}
	}
	if into.Established() {
		if err := into.RaiseLog(ctx, q.Above); err != nil {
			return false, err
		}
	}
	return true, t.Host.Store.Flush()
}

const (
	// markersAtOnce limits the entries that RaiseLog has in flight.
	markersAtOnce = 512
	// lastMarkersAtOnce is that limit for the last markersAtOnce entries. They fit in one append: raft sends the rest of a
	// longer burst only after its commit timeout, by when a distant follower has lost its lease for being stuck.
	lastMarkersAtOnce = CaughtUpBy
)

// RaiseLog appends no-op markers until the visible index reaches to.
func (r *Replica) RaiseLog(ctx context.Context, to uint64) error {
	payload, err := (&record.Command{Kind: record.KindMarker}).AppendBinary(nil)
	for at := r.State.AppliedIndex(); at < to && err == nil && ctx.Err() == nil; at = r.State.AppliedIndex() {
		marker := consensus.Proposal{Payload: payload}
		if to-at > markersAtOnce {
			err = fromConsensus(r.Group().Repeat(marker, markersAtOnce))
			continue
		}
		count := min(to-at, lastMarkersAtOnce)
		err = fromConsensus(r.Group().Repeat(marker, int(count)))
		if err == nil {
			err = r.Visible.Wait(ctx, at+count) // every lease holder then has them
		}
	}
	if err != nil {
		return err
	}
	return r.Visible.Wait(ctx, to)
}

// stragglerTimeout is how long a frozen shard waits for replicas beyond a quorum. A slower replica may need a snapshot
// of the merged shard.
const stragglerTimeout = 500 * time.Millisecond

// CheckMergeReady returns nil if the servers are ready for the next step of a merge. Before the freeze, all reachable servers
// must be ready. Afterwards, a quorum that includes this server is enough: each of them can apply the merge, so it
// survives the loss of any minority.
func (r *Replica) CheckMergeReady(ctx context.Context, servers []raft.Server, q MergeRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type resp struct {
		raft.Server
		ready bool
	}
	responses, asked, voters := make(chan resp, len(servers)), 0, 0
	for _, of := range servers {
		server, err := placement.ParseServer(string(of.ID))
		if err != nil {
			return err
		}
		if of.Suffrage == raft.Voter {
			voters++
		}
		if string(of.ID) != r.Server && !r.Host.Peers.Alive(server) {
			continue
		}
		asked++
		r.Host.Background.Run(func() {
			var ready bool
			var err error
			if string(of.ID) == r.Server {
				ready, err = r.Shard.table.HandleMerge(ctx, q)
			} else {
				err = r.Host.CallJSON(ctx, string(of.ID), rpc.CallMerge, q, &ready)
			}
			responses <- resp{of, ready && err == nil}
		})
	}
	late, waited, votes, self := r.Clock.Base.After(stragglerTimeout), false, 0, false
	for asked > 0 && !(waited && self && 2*votes > voters) {
		select {
		case a := <-responses:
			asked--
			if own := string(a.ID) == r.Server; !a.ready && (own || q.Frozen == 0) {
				server, _ := placement.ParseServer(string(a.ID)) // it was parsed above
				return fmt.Errorf("the replicas on %s are not ready", server.Node)
			} else if a.ready && a.Suffrage == raft.Voter {
				votes, self = votes+1, self || own
			}
		case <-late:
			waited = q.Frozen != 0
		case <-ctx.Done():
			return errors.New("some replicas are not responding")
		}
	}
	if 2*votes <= voters {
		return errors.New("no majority of the replicas is ready")
	}
	return nil
}

// absorb applies an entry that absorbs another shard. If the frozen state is not on this node, it requests a snapshot.
func (r *Replica) absorb(entry storage.Entry, merge record.Merge) ([][]any, error) {
	if merge.Generation == r.State.Bounds().Generation { // otherwise storage rejects the entry
		r.awaitFrozen(merge)
	}
	responses, err := machine{r}.apply([]storage.Entry{entry})
	if errors.Is(err, storage.ErrNoNeighbour) {
		return nil, &consensus.NeedsStateError{Index: entry.Index, Meta: binary.AppendUvarint(nil, entry.Index)}
	}
	return responses, err
}

// freezeTimeout is how long applying a merge waits for the neighbouring replica to apply its freeze.
const freezeTimeout = 2 * time.Second

// awaitFrozen waits up to freezeTimeout for the local replica of the absorbed shard, if any, to freeze.
func (r *Replica) awaitFrozen(merge record.Merge) {
	other := r.Shard.table.ShardByID(base.ShardID(merge.With))
	for late := r.Clock.Base.Now().Add(freezeTimeout); other != nil && !r.Clock.Base.Now().After(late); {
		if held := other.Local(); held == nil || held.feed.fed.Load() >= merge.Frozen {
			return
		}
		if !pacing.SleepOn(r.Ctx, r.Clock.Base, LeaderPoll) {
			return
		}
	}
}

// showFrozen wakes the jobs of the surviving shard once this shard's freeze is visible.
func (r *Replica) showFrozen(visible uint64) {
	b := r.State.Bounds()
	if b.MergeTarget == 0 || visible < b.FrozenAt || r.Shard.table == nil || r.reshaping.shownFrozen.Swap(true) {
		return
	}
	if s := r.Shard.table.ShardByID(base.ShardID(b.MergeTarget)); s != nil {
		if into := s.Local(); into != nil {
			into.Jobs.Wake()
		}
	}
}

// FrozenNeighbour returns the local replica that this shard is about to absorb, or nil. Its freeze is visible, so every
// later linearizable read of it observes the freeze, with or without a lease.
func (r *Replica) FrozenNeighbour() *Replica {
	if r.Shard.table == nil {
		return nil
	}
	for _, s := range r.Shard.table.Shards() {
		if other := s.Local(); other != nil && other.reshaping.shownFrozen.Load() {
			if b := other.State.Bounds(); base.ShardID(b.MergeTarget) == r.ID && r.Host.Store.Has(other.State.ID()) {
				return other
			}
		}
	}
	return nil
}

// routeMerge adds the replica's last merge to the routes, but only if they have both shards exactly as they were before it.
// Otherwise the merged claim could hide a shard that still owns other slots, so the update is left to the placement,
// which delivers all claims together.
func (r *Replica) routeMerge(b *storage.Bounds) {
	routes := r.Shard.table.routes.Load()
	own, took := routes.Claim(r.ID), routes.Claim(base.ShardID(b.Absorbed))
	merged := Claim{r.ID, max(own.Generation, took.Generation) + 1, min(own.Low, took.Low), max(own.High, took.High)}
	if took != (Claim{}) && merged == ClaimOf(r.ID, b) {
		r.Shard.table.ApplyClaims(merged)
	}
}

// NeedsFrozenState reports whether the replica still needs the frozen state in order to apply a merge from its log.
func (r *Replica) NeedsFrozenState(frozen *storage.Shard) bool {
	return base.ShardID(frozen.Bounds().MergeTarget) == r.ID && !r.reshaping.wantsCopy.Load() && !r.Shard.IsRetired()
}
