package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/consensus"
	"vertebra/consensus/quorum"
)

// ReadBarrier is a linearizable read barrier: it blocks until every write acknowledged before the call is visible locally. It
// confirms the leader's term and waits for the leader's visible index, for at most ConfirmTimeout.
func (r *Replica) ReadBarrier(ctx context.Context) error {
	began := r.Clock.Base.Now()
	if r.Established() && !r.IsStuck() { // fast path, which allocates no closure
		if _, err := r.ConfirmLeadership(ctx); !errors.Is(err, ErrNotLeader) {
			return err
		}
	}
	bounded, cancel := context.WithTimeout(ctx, ConfirmTimeout-r.Clock.Base.Now().Sub(began))
	defer cancel()
	return r.Shard.AtLeader(bounded,
		func(r *Replica) error {
			_, err := r.ConfirmLeadership(bounded)
			return err
		},
		func(leader string) error { return r.followerBarrier(bounded, leader) })
}

// followerBarrier is the read barrier on a follower.
func (r *Replica) followerBarrier(ctx context.Context, leader string) error {
	ctx, hop := r.Shard.StartSpan(ctx, spanConfirm)
	if hop.On() {
		hop.at(r.Host.CentreOfServer(leader))
	}
	r.noteConfirmation(ctx, leader)
	err := r.catchUp(ctx, leader)
	if errors.Is(err, ErrNotLeader) { // the read now waits for a new leader
		r.noteVisibility(ctx)
	}
	hop.End(err)
	return err
}

// ConfirmLeadership is the read barrier on the leader. It confirms leadership, by lease or by quorum, and returns the term once
// all previously acknowledged writes are visible.
func (r *Replica) ConfirmLeadership(ctx context.Context) (uint64, error) {
	if held := r.lease.held.Load(); held.ValidAt(r.Clock.Base.Now()) && r.leads(held) {
		return held.term, nil
	}
	return r.confirmWithQuorum(ctx)
}

// confirmWithQuorum is like ConfirmLeadership but always contacts a quorum.
func (r *Replica) confirmWithQuorum(ctx context.Context) (uint64, error) {
	if !r.Group().Leadership.IsSoleVoter() {
		defer background.Waiting(ctx).Done()
		r.noteConfirmation(ctx, r.Server)
	}
	ctx, hop := r.Shard.StartSpan(ctx, spanConfirm)
	asked := r.Clock.Base.Now()
	term, err := r.Group().Leadership.ConfirmLeadership(ctx)
	if err == nil {
		// Writes acknowledged by earlier leaders must be visible. OnLeadership normally ensures this before the term's
		// first confirmation, but an earlier leader's read leases can delay it.
		if now, marker, leading := r.Tenure(); !leading || now != term {
			err = consensus.ErrNotLeader
		} else if r.Visible.Load() < marker {
			r.noteVisibility(ctx)
			if r.Visible.Wait(ctx, marker) != nil {
				err = Retry(ErrUnavailable, time.Second)
			}
		}
	}
	if err == nil {
		r.asFollower.current.Store(true)
		r.takeLeaderLease(asked, term)
	}
	err = fromConsensus(err)
	hop.End(err)
	return term, err
}

// catchUp fetches the leader's visible index and waits until it is visible locally. Staleness is measured from when the
// request was sent.
func (r *Replica) catchUp(ctx context.Context, leader string) error {
	at, err := r.confirmedVisible(ctx, leader)
	if err != nil {
		return err
	}
	r.Announce(at.visible)
	if err := r.awaitLog(ctx, at.visible); err != nil {
		return err
	}
	if r.asFollower.met.Load() == nil { // check for divergence before serving the first read
		if err := r.checkDivergence(ctx, leader); err != nil {
			return err
		}
	}
	r.noteReached(at)
	return nil
}

// leaderIndex is a leader's confirmed visible index, with the time of the request and whether a lease was granted.
type leaderIndex struct {
	visible uint64
	sent    time.Time
	lease   bool
}

// reach waits until an announced index is visible locally, on a replica that has been checked for divergence.
func (r *Replica) reach(ctx context.Context, at leaderIndex) error {
	err := r.awaitLog(ctx, at.visible)
	if err == nil {
		r.noteReached(at)
	}
	return err
}

// noteReached records that the leader's index is visible locally.
func (r *Replica) noteReached(at leaderIndex) {
	r.MarkFresh(at.sent)
	if at.lease {
		r.lease.hold(at.sent, 0)
	}
}

// confirmedVisible returns the leader's visible index after confirming its leadership. It feeds a [quorum.Confirmation]
// with the leader's report and, if they are needed, the terms of other voters, which it requests in parallel. If that
// does not confirm the report, the leader performs the confirmation instead.
func (r *Replica) confirmedVisible(ctx context.Context, leader string) (leaderIndex, error) {
	confirmation := quorum.ForFollower(r.Group().Membership.Configuration(), raft.ServerID(r.Server), raft.ServerID(leader))
	sent := r.Clock.Base.Now()
	terms, waiting := r.requestTerms(ctx, &confirmation)
	report, err := r.Host.rounds.ask(ctx, leader, r.Shard, r.wantsLease(sent))
	if errors.Is(err, errNoResponse) {
		return leaderIndex{}, err
	}
	if err != nil {
		return leaderIndex{}, ErrNotLeader
	}
	if err := report.Verdict.err(); err != nil {
		return leaderIndex{}, err
	}
	confirmation.AddReport(report.claim())
	decision := confirmation.Decide(r.Group().Term())
	for ; decision == quorum.Undecided && waiting > 0; waiting-- {
		select {
		case term := <-terms:
			confirmation.AddTerm(term)
		case <-ctx.Done():
			return leaderIndex{}, ErrNotLeader
		}
		decision = confirmation.Decide(r.Group().Term())
	}
	if decision == quorum.Confirmed {
		return leaderIndex{visible: report.Visible, sent: sent, lease: report.lease}, nil
	}
	visible, err := r.Shard.fetchReadIndex(ctx, leader)
	return leaderIndex{visible: visible, sent: sent}, err
}

// requestTerms asks the voters that c needs for their terms. The channel receives count values, with 0 for a failure.
func (r *Replica) requestTerms(ctx context.Context, c *quorum.Confirmation) (_ <-chan uint64, count int) {
	var terms chan uint64
	for _, id := range c.Voters() {
		if !c.NeedsTerm(id) {
			continue
		}
		if terms == nil {
			terms = make(chan uint64, len(c.Voters()))
		}
		count++
		go func(terms chan<- uint64) {
			term, err := r.Host.Peers.CurrentTerm(ctx, uint32(r.ID), string(id), "")
			if err != nil {
				term = 0
			}
			terms <- term
		}(terms)
	}
	return terms, count
}

// fetchReadIndex has the leader confirm its leadership and return its visible index.
func (s *Shard) fetchReadIndex(ctx context.Context, leader string) (uint64, error) {
	resp, err := s.Host.Peers.Call(ctx, leader, CallProve, binary.AppendUvarint(nil, uint64(s.ID)))
	if err != nil || len(resp) == 0 {
		return 0, ErrNotLeader // safe to retry, possibly at another leader
	}
	if err := s.ResponseError(resp); err != nil {
		return 0, err
	}
	visible, n := binary.Uvarint(resp[1:])
	if n <= 0 {
		return 0, ErrPeerCodec
	}
	return visible, nil
}

// ResponseError converts a response's status byte to an error, and records the leader hint that comes with ErrNotLeader.
func (s *Shard) ResponseError(resp []byte) error {
	err := RPCStatus(resp[0]).err()
	if errors.Is(err, ErrNotLeader) {
		s.SetLeaderHint(string(resp[1:]))
	}
	return err
}

// HandleProve handles CallProve.
func (s *Shard) HandleProve(ctx context.Context) ([]byte, error) {
	r := s.LocalLeader()
	if r == nil {
		return s.NotLeaderResponse(), nil
	}
	if _, err := r.ConfirmLeadership(ctx); err != nil {
		if errors.Is(err, ErrNotLeader) {
			return s.NotLeaderResponse(), nil
		}
		return EncodeResponse(nil, err)
	}
	return EncodeResponse(binary.AppendUvarint(nil, r.Visible.Load()), nil)
}
