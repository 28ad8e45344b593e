package shard

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/consensus"
)

// leaderTerm identifies a leader and its term.
type leaderTerm struct {
	leader string
	term   uint64
}

// HistoryRequest requests the tail of a leader's log, or the part that ends at a follower's last index UpTo. If
// Candidate is set, the recipient need not be the leader yet.
type HistoryRequest struct {
	Shard     base.ShardID `json:"shard"`
	UpTo      uint64       `json:"upTo"`
	Candidate bool         `json:"candidate,omitempty"`
}

// CandidateTimeout is the timeout for a candidate to report its log tail. A candidate that cannot should not be
// elected.
const CandidateTimeout = 500 * time.Millisecond

// checkDivergence compares this replica's log with the leader's, once per leader and term, and has the replica rebuilt if they
// have diverged. Raft's own check assumes that no term is used twice, which can be false after disks are rolled back.
func (r *Replica) checkDivergence(ctx context.Context, leader string) error {
	g := r.Group()
	now := leaderTerm{leader, g.Term()}
	last := r.asFollower.met.Load()
	if last != nil && *last == now {
		return nil
	}
	own, err := g.History.Extent(last == nil)
	if err != nil {
		return err
	}
	now.term = g.Term() // read after the extent, so no local entry has a later term
	tail, err := r.Shard.FetchLogTail(ctx, leader, HistoryRequest{Shard: r.ID, UpTo: own.Last})
	if err != nil {
		return err
	}
	if tail.Term < now.term {
		return base.ErrNotLeader
	}
	if err := g.History.CheckDivergence(own, tail); errors.As(err, new(*consensus.DivergedError)) {
		select {
		case <-r.Ctx.Done(): // the replica is being rebuilt; others serve the read
		case <-ctx.Done():
		}
		return base.ErrNoReplica
	} else if err != nil {
		return err
	}
	r.asFollower.met.Store(&now)
	return nil
}

// FetchLogTail fetches the tail of a server's log for the shard.
func (s *Shard) FetchLogTail(ctx context.Context, server string, q HistoryRequest) (tail consensus.Tail, err error) {
	err = s.Host.CallJSON(ctx, server, rpc.CallHistory, q, &tail)
	return tail, err
}

// LeaderEnd returns the end of the leader's log. The local replica must already be closed, so that it acknowledges
// nothing further.
func (s *Shard) LeaderEnd(ctx context.Context) (end consensus.LogEnd, err error) {
	err = s.AtLeader(ctx, func(*Replica) error { return base.ErrNotLeader }, func(leader string) error {
		tail, err := s.FetchLogTail(ctx, leader, HistoryRequest{Shard: s.ID})
		end = consensus.LogEnd{Term: tail.Term, Index: tail.Last}
		return err
	})
	return end, err
}
