package shard

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/quorum"
)

// groupTimeout is how long confirmAll waits for responses. It is short, because the replicas that are left then begin
// their own wait for a leader.
const groupTimeout = RefreshInterval

// groupBarrier is a read barrier for many replicas, whose goroutines and messages depend only on the number of peers.
//
//  1. Each replica joins the requests that it needs: a follower the round to its leader, and, if they are needed for a
//     majority, either kind the term queries to the other voters.
//  2. One goroutine for each request sends it and waits for the response. All are sent after the barrier began.
//  3. The caller's goroutine checks each response as it arrives, so a silent peer delays only the replicas that need
//     it.
//
// As in [Replica.ReadBarrier], a [quorum.Confirmation] makes each decision. The barrier retries nothing: a replica that is
// stuck, has not been checked for divergence or is not confirmed is handed back to the caller.
type groupBarrier struct {
	host     *Host
	began    time.Time
	requests []*peerRequest
	// open counts the replicas that await responses.
	open     int
	finished func(*Replica, barrierResult)
}

// barrierResult is the outcome of a groupBarrier for one replica.
type barrierResult struct {
	confirmed bool
	// If behind is set, the leadership is confirmed but the replica has yet to reach the leader's visible index. The
	// caller must then pass it to [Replica.reach].
	behind *leaderIndex
}

// barrierMember is one replica's progress in a groupBarrier.
type barrierMember struct {
	replica      *Replica
	done         bool
	confirmation quorum.Confirmation
	// ownTerm is the term in which this node leads, or 0 on a follower, which uses report instead.
	ownTerm uint64
	report  VisibleReport
}

// peerRequest is one message to a peer: a round of visible indexes, or a query for terms.
type peerRequest struct {
	server   string
	forTerms bool
	members  []*barrierMember
	// The request's goroutine sets one of these if the peer responds.
	round *round
	terms []uint64
}

// confirmAll runs a groupBarrier. It calls finished once for each replica, on the caller's goroutine, as soon as the
// result is known. finished must not block.
func (h *Host) confirmAll(ctx context.Context, replicas []*Replica, finished func(*Replica, barrierResult)) {
	b := groupBarrier{host: h, began: h.Clock.Base.Now(), open: len(replicas), finished: finished}
	members := make([]barrierMember, len(replicas))
	for i, r := range replicas {
		members[i].replica = r
		if !b.join(&members[i]) {
			b.finish(&members[i], barrierResult{})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	responses := make(chan *peerRequest, len(b.requests))
	for _, req := range b.requests {
		b.send(ctx, req, responses)
	}
	for waiting := len(b.requests); waiting > 0 && b.open > 0; waiting-- {
		b.receive(<-responses)
	}
	for i := range members {
		b.finish(&members[i], barrierResult{})
	}
}

func (b *groupBarrier) finish(m *barrierMember, result barrierResult) {
	if !m.done {
		m.done = true
		b.open--
		b.finished(m.replica, result)
	}
}

// join adds a replica to the requests that it needs, and reports whether it can take part.
func (b *groupBarrier) join(m *barrierMember) bool {
	r, g := m.replica, m.replica.Group()
	if g == nil || r.IsStuck() || g.Leadership.IsSoleVoter() {
		return false
	}
	var leads bool
	if m.confirmation, m.ownTerm, leads = g.Leadership.BeginConfirmation(); !leads {
		leader, _ := g.Leader()
		if met := r.asFollower.met.Load(); met == nil || *met != (leaderTerm{leader, g.Term()}) {
			return false
		}
		m.confirmation = quorum.ForFollower(g.Membership.Configuration(), raft.ServerID(r.Server), raft.ServerID(leader))
		if m.confirmation.Decide(g.Term()) == quorum.Rejected {
			return false
		}
		b.add(m, leader, false)
	}
	for _, id := range m.confirmation.Voters() {
		if m.confirmation.NeedsTerm(id) {
			b.add(m, string(id), true)
		}
	}
	return true
}

func (b *groupBarrier) add(m *barrierMember, server string, forTerms bool) {
	at := slices.IndexFunc(b.requests, func(q *peerRequest) bool { return q.forTerms == forTerms && q.server == server })
	if at < 0 {
		at, b.requests = len(b.requests), append(b.requests, &peerRequest{server: server, forTerms: forTerms})
	}
	b.requests[at].members = append(b.requests[at].members, m)
}

// send sends a request, and passes it to responses when the peer has responded or ctx is done.
func (b *groupBarrier) send(ctx context.Context, req *peerRequest, responses chan<- *peerRequest) {
	if req.forTerms {
		groups := make([]uint32, len(req.members))
		for i, m := range req.members {
			groups[i] = uint32(m.replica.ID)
		}
		go func() {
			req.terms, _ = b.host.Peers.CurrentTerms(ctx, groups, req.server) // nil after an error
			responses <- req
		}()
		return
	}
	wanted := make([]wantedReport, len(req.members))
	for i, m := range req.members {
		wanted[i] = wantedReport{m.replica.Shard, m.replica.wantsLease(b.began)}
	}
	joined := b.host.rounds.join(req.server, wanted...)
	go func() {
		if joined.await(ctx) == nil {
			req.round = joined
		}
		responses <- req
	}()
}

// receive feeds a response to the confirmations of the request's replicas.
func (b *groupBarrier) receive(req *peerRequest) {
	for i, m := range req.members {
		switch {
		case m.done, req.forTerms && req.terms == nil:
			continue
		case req.forTerms:
			m.confirmation.AddTerm(req.terms[i])
		case req.round == nil:
			m.confirmation.AddReport(quorum.Report{})
		default:
			m.report = req.round.shards[m.replica.ID]
			m.confirmation.AddReport(m.report.claim())
		}
		switch decision := m.confirmation.Decide(m.replica.Group().Term()); {
		case decision == quorum.Rejected:
			b.finish(m, barrierResult{})
		case decision == quorum.Confirmed && m.ownTerm != 0:
			b.finishLeader(m)
		case decision == quorum.Confirmed:
			b.finishFollower(m)
		}
	}
}

// finishLeader finishes a confirmed leader, if the writes of earlier leaders are visible.
func (b *groupBarrier) finishLeader(m *barrierMember) {
	r := m.replica
	r.Group().Leadership.ObserveConfirmation(b.host.Clock.Base.Now().Sub(b.began))
	term, marker, leading := r.Tenure()
	ready := leading && term == m.ownTerm && r.Visible.Load() >= marker
	if ready {
		r.takeLeaderLease(b.began, term)
		r.MarkFresh(b.began)
	}
	b.finish(m, barrierResult{confirmed: ready})
}

// finishFollower finishes a follower whose leader is confirmed.
func (b *groupBarrier) finishFollower(m *barrierMember) {
	r := m.replica
	at := leaderIndex{visible: m.report.Visible, sent: b.began, lease: m.report.lease}
	r.Announce(at.visible)
	if r.Visible.Load() < at.visible {
		behind := at // only this case allocates
		b.finish(m, barrierResult{confirmed: true, behind: &behind})
		return
	}
	r.noteReached(at)
	b.finish(m, barrierResult{confirmed: true})
}
