package shard

import (
	"context"
	"encoding/binary"
	"errors"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/readtrace"
)

// ReadBarrier is a linearizable read barrier: it blocks until every write acknowledged before the call is visible locally. It
// confirms the leader's term and waits for the leader's visible index, for at most ConfirmTimeout.
func (r *Replica) ReadBarrier(ctx context.Context) error {
	began := r.Clock.Base.Now()
	if r.Established() && !r.IsStuck() { // fast path, which allocates no closure
		if _, err := r.ConfirmLeadership(ctx); !errors.Is(err, base.ErrNotLeader) {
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
		func(leader string) error {
			wait := beginWait(bounded, r, readtrace.Confirmation, leader)
			err := r.catchUp(wait.ctx, leader)
			wait.end(err)
			return err
		})
}

// ConfirmLeadership is the read barrier on the leader. It confirms leadership, by lease or by quorum, and returns the term once
// all previously acknowledged writes are visible.
func (r *Replica) ConfirmLeadership(ctx context.Context) (uint64, error) {
	if r.Lease.IsValid() {
		tenure := tenureOf(r)
		if tenure.ShowsMarker(r.Visible.Load()) {
			return tenure.Term, r.awaitAsLeader(ctx, tenure.Needed())
		}
	}
	return r.confirmWithQuorum(ctx)
}

// confirmWithQuorum is like ConfirmLeadership but always contacts a quorum. It uses the rounds of package consensus
// instead of a [barrier], because they cost a waiting read no goroutine.
func (r *Replica) confirmWithQuorum(ctx context.Context) (term uint64, err error) {
	wait := beginWait(ctx, r, readtrace.Confirmation, "")
	defer func() { wait.end(err) }()
	asked := r.Host.pauses.now()
	term, err = r.Group().Leadership.ConfirmLeadership(wait.ctx)
	if err != nil {
		return 0, fromConsensus(err)
	}
	at, err := leaderReadIndex(r, term, asked)
	if err != nil {
		return 0, err
	}
	return term, at.reach(wait.ctx)
}

// catchUp fetches the leader's visible index and waits until it is visible locally. Staleness is measured from when the
// request was sent.
func (r *Replica) catchUp(ctx context.Context, leader string) error {
	at, err := r.Host.confirmOne(ctx, r, leader)
	if err != nil {
		return err
	}
	if r.asFollower.met.Load() == nil { // check for divergence before serving the first read
		if err := at.wait(ctx); err != nil {
			return err
		}
		if err := r.checkDivergence(ctx, leader); err != nil {
			return err
		}
	}
	return at.reach(ctx)
}

// FetchReadIndex has the leader confirm its leadership and return its visible index.
func (s *Shard) FetchReadIndex(ctx context.Context, leader string) (uint64, error) {
	resp, err := s.Host.Peers.Call(ctx, leader, rpc.CallProve, binary.AppendUvarint(nil, uint64(s.ID)))
	if err != nil || len(resp) == 0 {
		return 0, base.ErrNotLeader // safe to retry, possibly at another leader
	}
	if err := s.ResponseError(resp); err != nil {
		return 0, err
	}
	visible, n := binary.Uvarint(resp[1:])
	if n <= 0 {
		return 0, rpc.ErrPeerCodec
	}
	return visible, nil
}

// ResponseError converts a response's status byte to an error, and records the leader hint that comes with ErrNotLeader.
func (s *Shard) ResponseError(resp []byte) error {
	err := rpc.Status(resp[0]).Err()
	if errors.Is(err, base.ErrNotLeader) {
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
		if errors.Is(err, base.ErrNotLeader) {
			return s.NotLeaderResponse(), nil
		}
		return rpc.EncodeResponse(nil, err)
	}
	return rpc.EncodeResponse(binary.AppendUvarint(nil, r.Visible.Load()), nil)
}

// VisibleNow returns the leader's visible index after confirming its leadership.
func (s *Shard) VisibleNow(ctx context.Context) (visible uint64, err error) {
	err = s.AtLeader(ctx,
		func(r *Replica) error {
			_, err := r.ConfirmLeadership(ctx)
			visible = r.Visible.Load()
			return err
		},
		func(leader string) (err error) { visible, err = s.FetchReadIndex(ctx, leader); return err })
	return visible, err
}
