package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Merger exposes the merge operations of a replica. The leaders of both shards drive a merge from package jobs, and
// storage applies it.
type Merger struct{ Replica *Replica }

// PlannedMerge is the placement's plan to absorb a shard. The zero value means that there is none.
type PlannedMerge struct {
	// Generation belongs to the absorbed shard, and IntoGeneration to the surviving shard Into.
	Generation, IntoGeneration uint32
	Into                       ShardID
	// Moving means that a replica of either shard is being moved.
	Moving bool
}

// MaxLogGap is the largest gap that RaiseLog has to fill. For a larger one, the placement reverses the merge.
const MaxLogGap = placement.MaxLogGap

// MergeRequest asks a node whether it is ready for the next step of the merge of Shard into another.
type MergeRequest struct {
	Shard ShardID `json:"shard"`
	Into  ShardID `json:"into"`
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
	for i, id := range []ShardID{q.Shard, q.Into} {
		if s := t.ShardByID(id); s != nil {
			both[i] = s.Local.Load()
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
		if b := r.State.Bounds(); r.behind() || b.Generation != generation || b.PendingChild != 0 || b.MigratingKeys() || b.MergeTarget != 0 || !r.Indexing.Searchable.Load() {
			return false, nil
		}
	}
	if into.Established() {
		if err := (Merger{into}).RaiseLog(ctx, q.Above); err != nil {
			return false, err
		}
	}
	return true, t.Host.Store.Flush()
}

// markersAtOnce limits the entries that RaiseLog has in flight.
const markersAtOnce = 512

// RaiseLog appends no-op markers until the visible index reaches to.
func (r Merger) RaiseLog(ctx context.Context, to uint64) error {
	payload, err := (&record.Command{Kind: record.KindMarker}).AppendBinary(nil)
	for at := r.Replica.State.AppliedIndex(); at < to && err == nil && ctx.Err() == nil; at = r.Replica.State.AppliedIndex() {
		err = fromConsensus(r.Replica.Group().Repeat(consensus.Proposal{Payload: payload}, int(min(to-at, markersAtOnce))))
	}
	if err != nil {
		return err
	}
	return r.Replica.Visible.Wait(ctx, to)
}

// stragglerTimeout is how long a frozen shard waits for replicas beyond a quorum. A slower replica may need a snapshot
// of the merged shard.
const stragglerTimeout = 500 * time.Millisecond

// Ready returns nil if the servers are ready for the next step of a merge. Before the freeze, all reachable servers
// must be ready. Afterwards, a quorum that includes this server is enough: each of them can apply the merge, so it
// survives the loss of any minority.
func (r Merger) Ready(ctx context.Context, servers []raft.Server, q MergeRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		raft.Server
		ready bool
	}
	answers, asked, voters := make(chan answer, len(servers)), 0, 0
	for _, of := range servers {
		server, err := placement.ParseServer(string(of.ID))
		if err != nil {
			return err
		}
		if of.Suffrage == raft.Voter {
			voters++
		}
		if string(of.ID) != r.Replica.Server && !r.Replica.Host.Peers.Alive(server) {
			continue
		}
		asked++
		r.Replica.Host.Background.Run(func() {
			var ready bool
			var err error
			if string(of.ID) == r.Replica.Server {
				ready, err = r.Replica.Shard.table.HandleMerge(ctx, q)
			} else {
				err = r.Replica.Host.CallJSON(ctx, string(of.ID), CallMerge, q, &ready)
			}
			answers <- answer{of, ready && err == nil}
		})
	}
	late, waited, votes, self := r.Replica.Clock.Base.After(stragglerTimeout), false, 0, false
	for asked > 0 && !(waited && self && 2*votes > voters) {
		select {
		case a := <-answers:
			asked--
			if own := string(a.ID) == r.Replica.Server; !a.ready && (own || q.Frozen == 0) {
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
func (r Merger) absorb(entry storage.Entry, merge record.Merge) ([][]any, error) {
	if merge.Generation == r.Replica.State.Bounds().Generation { // otherwise storage rejects the entry
		r.awaitFrozen(merge)
	}
	answers, err := Machine(r).apply([]storage.Entry{entry})
	if errors.Is(err, storage.ErrNoNeighbour) {
		return nil, &consensus.NeedsStateError{Index: entry.Index, Meta: binary.AppendUvarint(nil, entry.Index)}
	}
	return answers, err
}

// freezeTimeout is how long applying a merge waits for the neighbouring replica to apply its freeze.
const freezeTimeout = 2 * time.Second

// awaitFrozen waits up to freezeTimeout for the local replica of the absorbed shard, if any, to freeze.
func (r Merger) awaitFrozen(merge record.Merge) {
	other := r.Replica.Shard.table.ShardByID(ShardID(merge.With))
	for late := r.Replica.Clock.Base.Now().Add(freezeTimeout); other != nil && !r.Replica.Clock.Base.Now().After(late); {
		if held := other.Local.Load(); held == nil || held.Feed.Fed.Load() >= merge.Frozen {
			return
		}
		select {
		case <-r.Replica.Clock.Base.After(LeaderPoll):
		case <-r.Replica.Ctx.Done():
			return
		}
	}
}

// showFrozen wakes the jobs of the surviving shard once this shard's freeze is visible.
func (r Merger) showFrozen(visible uint64) {
	b := r.Replica.State.Bounds()
	if b.MergeTarget == 0 || visible < b.FrozenAt || r.Replica.Shard.table == nil || r.Replica.reshaping.shownFrozen.Swap(true) {
		return
	}
	if s := r.Replica.Shard.table.ShardByID(ShardID(b.MergeTarget)); s != nil {
		if into := s.Local.Load(); into != nil {
			into.Jobs.Wake()
		}
	}
}

// FrozenNeighbour returns the local replica that this shard is about to absorb, or nil. Its freeze is visible, so every
// later linearizable read of it observes the freeze, with or without a lease.
func (r Merger) FrozenNeighbour() *Replica {
	if r.Replica.Shard.table == nil {
		return nil
	}
	for _, s := range r.Replica.Shard.table.Shards() {
		if other := s.Local.Load(); other != nil && other.reshaping.shownFrozen.Load() {
			if b := other.State.Bounds(); ShardID(b.MergeTarget) == r.Replica.ID && r.Replica.Host.Store.Has(other.State.ID()) {
				return other
			}
		}
	}
	return nil
}

// learn adds the replica's last merge to the routes, but only if they have both shards exactly as they were before it.
// Otherwise the merged claim could hide a shard that still owns other slots, so the update is left to the placement,
// which delivers all claims together.
func (r Merger) learn(b *storage.Bounds) {
	routes := r.Replica.Shard.table.routes.Load()
	own, took := routes.claim(r.Replica.ID), routes.claim(ShardID(b.Absorbed))
	merged := Claim{r.Replica.ID, max(own.Generation, took.Generation) + 1, min(own.Low, took.Low), max(own.High, took.High)}
	if took != (Claim{}) && merged == ClaimOf(r.Replica.ID, b) {
		r.Replica.Shard.table.ApplyClaims(merged)
	}
}

// Awaits reports whether the replica still needs the frozen state in order to apply a merge from its log.
func (r Merger) Awaits(frozen *storage.Shard) bool {
	return ShardID(frozen.Bounds().MergeTarget) == r.Replica.ID && !r.Replica.reshaping.wantsCopy.Load() && !r.Replica.Shard.IsRetired()
}
