package shard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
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

// The leader drives a split from package jobs, and storage applies it.

// PlannedSplit is the placement's plan to split a shard. The zero value means that there is none.
type PlannedSplit struct {
	// Generation is the shard's generation before the split, and New is the shard to be created.
	Generation uint32
	New        base.ShardID
	// Moving means that a replica of the shard is being moved.
	Moving bool
}

// SplitRequest fetches a node's claims. If New is not 0, it also checks whether the node's replica of Shard is ready to
// split off New.
type SplitRequest struct {
	Shard base.ShardID `json:"shard,omitempty"`
	New   base.ShardID `json:"new,omitempty"`
}

// SplitResponse is the response to a SplitRequest.
type SplitResponse struct {
	Claims []Claim `json:"claims,omitempty"`
	Ready  bool    `json:"ready,omitempty"`
}

// HandleSplit handles a SplitRequest. A replica is ready once it has copied all keys, compaction is keeping up, and it
// is fully indexed; without the last, both halves would be reindexed. A ready replica flushes its state to shorten the
// flush that must precede opening the new shard.
func (t *Table) HandleSplit(q SplitRequest) (SplitResponse, error) {
	resp := SplitResponse{Claims: t.Claims()}
	s := t.ShardByID(q.Shard)
	if q.New == 0 || s == nil {
		return resp, nil
	}
	r := s.Serving()
	if r == nil {
		return resp, nil
	}
	b := r.State.Bounds()
	if resp.Ready = base.ShardID(b.PendingChild) == q.New && !b.MigratingKeys() && r.IsSearchable() && !t.Host.Store.CompactionBacklogged(); !resp.Ready {
		return resp, nil
	}
	return resp, r.State.Flush()
}

// CheckSplitReady returns nil if all reachable servers are ready to split off the shard child. The others apply the split when
// they return, or receive snapshots of both halves.
func (r *Replica) CheckSplitReady(ctx context.Context, servers []raft.Server, child base.ShardID) error {
	for _, of := range servers {
		server, err := placement.ParseServer(string(of.ID))
		q, resp := SplitRequest{Shard: r.ID, New: child}, SplitResponse{}
		switch {
		case err != nil:
			return err
		case string(of.ID) == r.Server:
			resp, err = r.Shard.table.HandleSplit(q)
		case r.Host.Peers.Alive(server):
			err = r.Host.CallJSON(ctx, string(of.ID), rpc.CallSplit, q, &resp)
		default:
			continue
		}
		if err != nil || !resp.Ready {
			return fmt.Errorf("the replica on %s is not ready", server.Node)
		}
	}
	return nil
}

// showSplit adds the replica's last split or merge to the routes once it is visible.
func (r *Replica) showSplit(visible uint64) {
	b, t := r.State.Bounds(), r.Shard.table
	if b.Generation == r.reshaping.shownGeneration.Load() || b.Since == 0 || visible < b.Since || t == nil {
		return
	}
	r.reshaping.shownGeneration.Store(b.Generation)
	if b.SplitChild != 0 {
		t.ApplyClaims(ClaimOf(r.ID, b), Claim{base.ShardID(b.SplitChild), b.Generation, b.High + 1, b.SplitChildHigh})
	}
	if b.Absorbed != 0 {
		r.routeMerge(b)
	}
	t.notify() // even if the routes had it, the new shard can only now be opened
	r.Jobs.Wake()
}

// HoldEvents pauses mutations that emit events until release is called, so that the outbox can drain. Deliveries are
// exempt, because the outbox waits for them.
func (r *Replica) HoldEvents() (release func()) {
	released := make(chan struct{})
	r.AsLeader.eventsHeld.Store(&released)
	return func() {
		r.AsLeader.eventsHeld.Store(nil)
		close(released)
	}
}

// isHeld reports whether HoldEvents holds a command.
func isHeld(c record.Command) bool {
	isMark := func(w record.Write) bool { return w.Key.Table == record.OutboxMarks }
	return len(c.Mutation.Events) > 0 && !slices.ContainsFunc(c.Mutation.Writes, isMark)
}

// SeedLog initialises the raft log of a shard created by a split, with the configuration that the split recorded. It
// makes the state durable first.
func SeedLog(store *storage.Store, state *storage.Shard) error {
	named, err := state.InitialServers()
	if err != nil {
		return err
	}
	var servers []raft.Server
	if err := json.Unmarshal(named, &servers); err != nil {
		return fmt.Errorf("%w: the first servers: %w", storage.ErrCorrupt, err)
	}
	meta, err := SnapshotMeta(state)
	if err := errors.Join(err, store.Flush()); err != nil {
		return err
	}
	return consensus.Seed(store.Log(uint32(state.ID())), state.AppliedIndex(), servers, meta)
}

// Campaign starts an election in a newly split shard as soon as a quorum has opened it. Otherwise requests would wait for
// an election timeout.
func (r *Replica) Campaign() {
	ctx, cancel := context.WithTimeout(r.Ctx, LeaderTimeout)
	defer cancel()
	g := r.Group()
	if r.link.Load() == nil || !r.Votes() {
		return // a standalone node leads immediately
	}
	voters, _ := g.Membership.Voters()
	open := make(chan struct{}, len(voters))
	for _, id := range voters { // concurrently, in case one hangs
		r.Host.Background.Run(func() {
			for string(id) != r.Server {
				if _, err := r.Host.Peers.CurrentTerm(ctx, uint32(r.ID), string(id), ""); err == nil {
					break
				}
				if !pacing.SleepOn(ctx, r.Clock.Base, 5*time.Millisecond) {
					return
				}
			}
			open <- struct{}{}
		})
	}
	for range len(voters)/2 + 1 {
		select {
		case <-open:
		case <-ctx.Done():
			return
		}
	}
	if g.Term() == 1 {
		_ = g.Membership.TriggerElection(ctx, r.Server) // the election timeout is the fallback
	}
}
