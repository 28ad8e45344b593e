package shard

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/lease"
	"vertebra/consensus/quorum"
)

// groupTimeout is how long confirmAll waits for responses. It is short, because the replicas that are left then begin
// their own wait for a leader.
const groupTimeout = RefreshInterval

// errUndecided means that the responses to a barrier did not confirm a replica's leader, which may still lead.
var errUndecided = errors.New("cluster: the leader is not confirmed")

// barrier confirms the leaders of one or more replicas. Its goroutines and messages depend only on the number of peers.
//
//  1. Each replica joins the requests that it needs: a follower the round to its leader, and, if they are needed for a
//     majority, either kind the term queries to the other voters.
//  2. The requests are sent concurrently, all after the barrier began.
//  3. The caller's goroutine feeds each response to the replicas' [quorum.Confirmation] as it arrives, so a silent peer
//     delays only the replicas that need it.
//  4. Each confirmed replica gets a [readIndex], which the caller must reach.
//
// A barrier retries nothing; [Replica.ReadBarrier] does.
type barrier struct {
	host     *Host
	began    lease.Instant
	members  []barrierMember
	requests []*peerRequest
	// If set, finished is called for each member as soon as it has a result.
	finished func(*Replica, readIndex, error)
	done     int // members that have a result
}

// barrierMember is one replica's progress in a barrier.
type barrierMember struct {
	replica      *Replica
	confirmation quorum.Confirmation
	// ownTerm is the term in which this node leads, or 0 on a follower, which uses report instead.
	ownTerm uint64
	report  VisibleReport
	// result and err are valid once done is set.
	done   bool
	result readIndex
	err    error
}

// peerRequest is one message to a peer: a round of visible indexes, or a query for terms.
type peerRequest struct {
	server   string
	forTerms bool
	members  []*barrierMember
	// Unless err is set, round or terms holds the response.
	round *round
	terms []uint64
	err   error
}

// confirmAll runs a barrier. It calls finished once for each replica, on the caller's goroutine, as soon as the result
// is known. finished must not block.
func (h *Host) confirmAll(ctx context.Context, replicas []*Replica, finished func(*Replica, readIndex, error)) {
	b := barrier{host: h, began: h.pauses.now(), members: make([]barrierMember, len(replicas)), finished: finished}
	for i, r := range replicas {
		m := &b.members[i]
		m.replica = r
		if !b.join(m) {
			b.finish(m, readIndex{}, errUndecided)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	b.run(ctx)
}

// confirmOne runs a barrier for one follower and its presumed leader. If that is undecided, as during a change of
// members, the leader performs the confirmation instead. The caller must cancel ctx eventually.
func (h *Host) confirmOne(ctx context.Context, r *Replica, leader string) (readIndex, error) {
	b := barrier{host: h, began: h.pauses.now(), members: []barrierMember{{replica: r}}}
	m := &b.members[0]
	b.joinAsFollower(m, leader, r.Group().Membership.Configuration())
	b.run(ctx)
	if !errors.Is(m.err, errUndecided) {
		return m.result, m.err
	}
	visible, err := r.Shard.FetchReadIndex(ctx, leader)
	if err != nil {
		return readIndex{}, err
	}
	return followerReadIndex(r, visible, b.began), nil
}

// join adds a replica in its current role. It returns false for one that is stuck, needs no message, has not been
// checked for divergence or has no committed configuration.
func (b *barrier) join(m *barrierMember) bool {
	r, g := m.replica, m.replica.Group()
	if g == nil || r.IsStuck() || g.Leadership.IsSoleVoter() {
		return false
	}
	var leads bool
	if m.confirmation, m.ownTerm, leads = g.Leadership.BeginConfirmation(); leads {
		b.addTermQueries(m)
		return true
	}
	leader, _ := g.Leader()
	met, voters := r.asFollower.met.Load(), g.Membership.Configuration()
	if met == nil || *met != (leaderTerm{leader, g.Term()}) || voters.Index == 0 {
		return false
	}
	b.joinAsFollower(m, leader, voters)
	return true
}

func (b *barrier) joinAsFollower(m *barrierMember, leader string, voters quorum.Configuration) {
	m.confirmation = quorum.ForFollower(voters, raft.ServerID(m.replica.Server), raft.ServerID(leader))
	b.add(m, leader, false)
	b.addTermQueries(m)
}

func (b *barrier) addTermQueries(m *barrierMember) {
	for _, id := range m.confirmation.Voters() {
		if m.confirmation.NeedsTerm(id) {
			b.add(m, string(id), true)
		}
	}
}

func (b *barrier) add(m *barrierMember, server string, forTerms bool) {
	at := slices.IndexFunc(b.requests, func(q *peerRequest) bool { return q.forTerms == forTerms && q.server == server })
	if at < 0 {
		at = len(b.requests)
		b.requests = append(b.requests, &peerRequest{server: server, forTerms: forTerms})
	}
	b.requests[at].members = append(b.requests[at].members, m)
}

// run sends the requests, and returns when every member has a result.
func (b *barrier) run(ctx context.Context) {
	h := b.host
	for _, req := range b.requests {
		if !req.forTerms {
			b.joinRound(req)
		}
	}
	if len(b.requests) == 1 { // a follower among three voters needs no goroutine
		b.receive(b.requests[0].await(ctx, h))
	} else {
		responses := make(chan *peerRequest, len(b.requests))
		for _, req := range b.requests {
			go func() { responses <- req.await(ctx, h) }()
		}
		for waiting := len(b.requests); waiting > 0 && b.done < len(b.members); waiting-- {
			b.receive(<-responses)
		}
	}
	for i := range b.members {
		b.finish(&b.members[i], readIndex{}, errUndecided)
	}
}

// joinRound adds a request's shards to the next round to its peer.
func (b *barrier) joinRound(req *peerRequest) {
	wanted := make([]*Shard, len(req.members))
	for i, m := range req.members {
		wanted[i] = m.replica.Shard
	}
	req.round = b.host.rounds.join(req.server, wanted...)
}

// await returns req once it has the peer's response or an error.
func (req *peerRequest) await(ctx context.Context, h *Host) *peerRequest {
	if !req.forTerms {
		req.err = req.round.await(ctx)
		return req
	}
	groups := make([]uint32, len(req.members))
	for i, m := range req.members {
		groups[i] = uint32(m.replica.ID)
	}
	req.terms, req.err = h.Peers.CurrentTerms(ctx, groups, req.server)
	return req
}

// receive feeds a response to the confirmations of the request's replicas.
func (b *barrier) receive(req *peerRequest) {
	for i, m := range req.members {
		switch {
		case m.done, req.forTerms && req.err != nil: // the other voters may suffice
		case req.forTerms:
			m.confirmation.AddTerm(req.terms[i])
			b.decide(m)
		case req.err == nil:
			m.report = req.round.shards[m.replica.ID]
			m.confirmation.AddReport(m.report.claim())
			b.decide(m)
		case errors.Is(req.err, errNoResponse):
			b.finish(m, readIndex{}, errNoResponse)
		default:
			b.finish(m, readIndex{}, base.ErrNotLeader)
		}
	}
}

// decide finishes a member if its confirmation has a decision.
func (b *barrier) decide(m *barrierMember) {
	r := m.replica
	switch decision := m.confirmation.Decide(r.Group().Term()); {
	case decision == quorum.Rejected && m.ownTerm != 0:
		b.finish(m, readIndex{}, base.ErrNotLeader)
	case decision == quorum.Rejected:
		b.finish(m, readIndex{}, cmp.Or(m.report.Verdict.Err(), errUndecided))
	case decision == quorum.Confirmed && m.ownTerm == 0:
		b.finish(m, reportedReadIndex(r, m.report, b.began), nil)
	case decision == quorum.Confirmed:
		r.Group().Leadership.ObserveConfirmation(b.host.Clock.Base.Now().Sub(b.began.Own))
		at, err := leaderReadIndex(r, m.ownTerm, b.began)
		b.finish(m, at, err)
	}
}

// finish sets a member's result, unless it has one.
func (b *barrier) finish(m *barrierMember, result readIndex, err error) {
	if m.done {
		return
	}
	m.done, m.result, m.err = true, result, err
	b.done++
	if b.finished != nil {
		b.finished(m.replica, result, err)
	}
}
