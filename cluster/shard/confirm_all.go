package shard

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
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
// Each replica passes the checks of [Replica.ReadBarrier]. The barrier retries nothing: a replica that is stuck, is
// changing its members, has not been checked for divergence or fails a check is handed back to the caller.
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
	replica *Replica
	done    bool
	// leader is "" if this node leads, in which case own is used instead of the fields below it.
	leader string
	own    consensus.Confirmation

	configuration uint64 // log index of the local configuration
	isVoter       bool
	needed        int // voters that must be in the leader's term, in addition to the leader
	report        VisibleReport
	reported      bool
	terms         []uint64 // of other voters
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
	if m.own, leads = g.Leadership.BeginConfirmation(b.began); leads {
		b.askVoters(m, m.own.Voters)
		return true
	}
	m.leader, _ = g.Leader()
	voters, at := g.Membership.Voters()
	members, met := g.Membership.Members(), r.asFollower.met.Load()
	settled := members.Committed && members.Index == at
	if !settled || m.leader == r.Server || !slices.Contains(voters, raft.ServerID(m.leader)) {
		return false
	}
	if met == nil || *met != (leaderTerm{m.leader, g.Term()}) {
		return false
	}
	m.configuration, m.isVoter, m.needed = at, slices.Contains(voters, raft.ServerID(r.Server)), len(voters)/2
	b.add(m, m.leader, false)
	if m.needed > 1 || m.needed == 1 && !m.isVoter {
		b.askVoters(m, voters)
	}
	return true
}

// askVoters adds a replica to the term queries to all voters but this node and the leader.
func (b *groupBarrier) askVoters(m *barrierMember, voters []raft.ServerID) {
	for _, id := range voters {
		if string(id) != m.replica.Server && string(id) != m.leader {
			b.add(m, string(id), true)
		}
	}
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

// receive checks the replicas of a request against its response.
func (b *groupBarrier) receive(req *peerRequest) {
	now := b.host.Clock.Base.Now()
	for i, m := range req.members {
		switch {
		case m.done, req.forTerms && req.terms == nil:
		case req.forTerms && m.leader == "":
			m.own.Add(req.terms[i])
			b.checkLeader(m, now)
		case req.forTerms:
			m.terms = append(m.terms, req.terms[i])
			b.checkFollower(m)
		case req.round == nil:
			b.finish(m, barrierResult{})
		default:
			m.report, m.reported = req.round.shards[m.replica.ID], true
			b.checkFollower(m)
		}
	}
}

// checkLeader finishes a leader that a majority has confirmed, as [Replica.confirmWithQuorum] does.
func (b *groupBarrier) checkLeader(m *barrierMember, now time.Time) {
	term, ok := m.own.Confirmed(now)
	if !ok {
		return
	}
	r := m.replica
	current, marker, leading := r.Tenure()
	if ok = leading && current == term && r.Visible.Load() >= marker; ok {
		r.takeLeaderLease(b.began, term)
		r.MarkFresh(b.began)
	}
	b.finish(m, barrierResult{confirmed: ok})
}

// checkFollower finishes a follower whose leader a majority has confirmed, as [Replica.confirmedVisible] does.
func (b *groupBarrier) checkFollower(m *barrierMember) {
	if !m.reported {
		return
	}
	r, agreeing := m.replica, 0
	if m.report.Verdict != StatusOK || m.report.configuration != m.configuration {
		b.finish(m, barrierResult{})
		return
	}
	if m.isVoter && r.Group().Term() == m.report.Term {
		agreeing++
	}
	for _, term := range m.terms {
		if term == m.report.Term {
			agreeing++
		}
	}
	if agreeing < m.needed {
		return
	}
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
