package shard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Splitter is a replica's part in a split. The shard's leader takes the steps (package jobs), and storage carries them out.
type Splitter struct{ *Replica }

// PlannedSplit is what the placement says of a shard's split; the zero value is that none is under way.
type PlannedSplit struct {
	// Generation is the shard's before the split, and New the shard that it makes.
	Generation uint32
	New        ShardID
	// Moving: a replica of the shard is being moved.
	Moving bool
}

// SplitRequest asks a node what it knows of splits and merges and, unless New is 0, whether its replica of Shard is ready for the split
// that makes New.
type SplitRequest struct {
	Shard ShardID `json:"shard,omitempty"`
	New   ShardID `json:"new,omitempty"`
}

// SplitAnswer answers a SplitRequest.
type SplitAnswer struct {
	Claims []Claim `json:"claims,omitempty"`
	Ready  bool    `json:"ready,omitempty"`
}

// AnswerSplit answers a SplitRequest. A replica is ready when it has copied all keys, compactions keep up, and the search index has
// all of it, or both halves would be indexed from the beginning. It then flushes its state: the new shard is opened only after a
// flush, and this one leaves little to that.
func (t *Table) AnswerSplit(q SplitRequest) (SplitAnswer, error) {
	answer := SplitAnswer{Claims: t.Claims()}
	s := t.Numbered(q.Shard)
	if q.New == 0 || s == nil {
		return answer, nil
	}
	r := s.Serving()
	if r == nil {
		return answer, nil
	}
	b := r.State.Bounds()
	if answer.Ready = ShardID(b.Next) == q.New && !b.Sorting() && r.Searchable.Load() && !t.Host.Store.Behind(); !answer.Ready {
		return answer, nil
	}
	return answer, r.State.Flush()
}

// AllReady returns nil if all servers that answer are ready for the split that makes a shard. The others apply it when they are
// back, or get copies of both halves.
func (r Splitter) AllReady(ctx context.Context, servers []raft.Server, makes ShardID) error {
	for _, of := range servers {
		server, err := placement.ParseServer(string(of.ID))
		q, said := SplitRequest{Shard: r.ID, New: makes}, SplitAnswer{}
		switch {
		case err != nil:
			return err
		case string(of.ID) == r.Server:
			said, err = r.Shard.table.AnswerSplit(q)
		case r.Host.Peers.Alive(server):
			err = r.Host.Ask(ctx, string(of.ID), CallSplit, q, &said)
		default:
			continue
		}
		if err != nil || !said.Ready {
			return fmt.Errorf("the replica on %s is not ready", server.Node)
		}
	}
	return nil
}

// showSplit has the node's routes learn the replica's last split or merge, once that is visible.
func (r Splitter) showSplit(visible uint64) {
	b, t := r.State.Bounds(), r.Shard.table
	if b.Generation == r.shownGeneration.Load() || b.Since == 0 || visible < b.Since || t == nil {
		return
	}
	r.shownGeneration.Store(b.Generation)
	if b.Gave != 0 {
		t.Learn(ClaimOf(r.ID, b), Claim{ShardID(b.Gave), b.Generation, b.High + 1, b.GaveHigh})
	}
	if b.Took != 0 {
		Merger(r).learn(b)
	}
	t.notify() // the routes may have known it: now the new shard's slots are free here
	r.Jobs.Wake()
}

// HoldEvents has the leader propose no mutation that makes an event until release is called, so that its outbox can come to
// the end. Deliveries are not held: the outbox waits for them.
func (r Splitter) HoldEvents() (release func()) {
	released := make(chan struct{})
	r.eventsHeld.Store(&released)
	return func() {
		r.eventsHeld.Store(nil)
		close(released)
	}
}

// isHeld reports whether HoldEvents holds a command.
func isHeld(c record.Command) bool {
	isMark := func(w record.Write) bool { return w.Key.Table == record.OutboxMarks }
	return len(c.Mutation.Events) > 0 && !slices.ContainsFunc(c.Mutation.Writes, isMark)
}

// SeedLog begins the log of a shard whose state a split has made on this node, with the servers that the split names. The state
// is made durable first.
func SeedLog(store *storage.Store, state *storage.Shard) error {
	named, err := state.FirstServers()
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

// Stand has a replica that a split has just made stand for election, as soon as a majority can vote: requests wait for a leader,
// and without this for an election timeout.
func (r Splitter) Stand() {
	ctx, cancel := context.WithTimeout(r.Ctx, LeaderPatience)
	defer cancel()
	g := r.Group()
	if r.Link.Load() == nil || !r.Votes() {
		return // a node that stands alone leads at once
	}
	voters, _ := g.Voters()
	open := make(chan struct{}, len(voters))
	for _, id := range voters { // each by itself: one may stand still
		r.Host.Run(func() {
			for string(id) != r.Server {
				if _, err := r.Host.Peers.CurrentTerm(ctx, uint32(r.ID), string(id), ""); err == nil {
					break
				}
				select {
				case <-r.Clock.Base.After(5 * time.Millisecond):
				case <-ctx.Done():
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
		_ = g.Urge(ctx, r.Server) // otherwise the timeout does it
	}
}
