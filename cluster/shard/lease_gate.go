package shard

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/consensus/pacing"
)

// gate is the leader's side of read leases. It advances the visible index as far as its [lease.Ledger] allows, and tries
// again after each acknowledgement. While it waits for a holder or objects to one, the [holderWatch] reviews it.
type gate struct {
	replica *Replica
	// waiting means that a follower lacks an applied entry that is not visible yet, or is being timed.
	waiting atomic.Bool
	// released is the newest entry that has been released to a member. It changes only under mu.
	released atomic.Uint64
	// hasWriters means that writers is not empty.
	hasWriters atomic.Bool

	mu        sync.Mutex
	ledger    lease.Ledger
	followers leasepolicy.Followers
	// hold freezes the visible index while a cluster-wide snapshot is taken.
	hold hold
	// writers are the forwarded writes that wait for a release.
	writers []*waitingWriter
	// watched means that a review is due, and reviewed is the visible index at the last one.
	watched  bool
	reviewed uint64
}

// advance advances the leader's visible index towards applied, as far as all lease holders have the log. first reports
// whether this call made the term's marker visible.
func (g *gate) advance(term, marker, applied uint64) (visible uint64, raised, first bool) {
	r := g.replica
	g.mu.Lock()
	defer g.mu.Unlock()
	log := leaseLog(r)
	if r.Group().Term() != term || !g.enter(term) {
		return log.Visible, false, false // the members may be those of a later leader
	}
	g.waiting.Store(true) // before the match indexes are read, so that a concurrent acknowledgement is not missed
	g.ledger.Note(raft.ServerID(r.Server), term, applied, r.Host.voter.holders(r.ID))
	now := r.Clock.Base.Now()
	limit := g.ledger.Limit(applied, log, g.match)
	timing := g.followers.Measure(applied, g.match, now)
	if timing || limit < r.feed.fed.Load() { // a call with a higher index may already be waiting
		g.watch()
	} else {
		g.waiting.Store(false)
	}
	if g.hold.term == term {
		limit = min(limit, g.hold.index) // the end of the hold retries
	}
	if limit < marker {
		return log.Visible, false, false
	}
	raised = r.Visible.raise(limit)
	return r.Visible.Load(), raised, log.Visible < marker
}

// enter begins a term that this node has won, if it is new, and returns false for a stale one. The caller must hold g.mu.
func (g *gate) enter(term uint64) bool {
	if term <= g.ledger.Term() {
		return term == g.ledger.Term()
	}
	r := g.replica
	g.followers = leasepolicy.Followers{Peers: &r.Host.LeasePeers}
	g.ledger = lease.NewLedger(raft.ServerID(r.Server), term)
	return true
}

// match returns a server's match index in the ledger's term. The caller must hold g.mu.
func (g *gate) match(server raft.ServerID) uint64 {
	return g.replica.AsLeader.Matches.In(g.ledger.Term(), server)
}

// NoteAcknowledgement records the encoded holders that came with an acknowledgement. [Replica.Matched] must follow.
func (g *gate) NoteAcknowledgement(voter raft.ServerID, term, index uint64, holders []byte) {
	g.noteHolders(voter, term, index, decodeHolders(holders))
}

// noteHolders records the holders that a voter has listed after it had the log up to index.
func (g *gate) noteHolders(voter raft.ServerID, term, index uint64, holders lease.Holders) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.enter(term) {
		return
	}
	g.ledger.Note(voter, term, index, holders)
	for _, server := range holders.Servers {
		if string(server) != g.replica.Server {
			g.follow(server, g.replica.Clock.Base.Now())
		}
	}
}

// noteRequest records a request for a promise, if this replica leads.
func (g *gate) noteRequest(from raft.ServerID, withdrawn bool) {
	r := g.replica
	term, _, leading := r.Tenure()
	if !leading {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.enter(term) {
		return
	}
	now := r.Clock.Base.Now()
	g.follow(from, now)
	if withdrawn && !g.followers.IsSuspended(from, now) {
		r.Host.Counts.countWithdrawal(string(from))
	}
}

// follow passes a possible holder to the policy. The caller must hold g.mu.
func (g *gate) follow(server raft.ServerID, now time.Time) {
	roundTrip, _ := g.replica.Host.Peers.ShortestRoundTrip(string(server))
	if g.followers.NoteHolder(server, roundTrip, now) {
		g.watch()
	}
}

// watch requests a review. The caller must hold g.mu.
func (g *gate) watch() {
	if !g.watched {
		g.watched = true
		g.replica.Host.holderWatch.add(g.replica)
	}
}

// review tries to advance, because the leader's own promises may have ended. It returns a query for the voters if the
// leader has objections, or has been blocked since the last review.
func (g *gate) review() (query holdersQuery, needed bool) {
	r := g.replica
	g.mu.Lock()
	g.watched = false
	g.mu.Unlock()
	r.AdvanceVisible()
	term, _, leading := r.Tenure()
	g.mu.Lock()
	defer g.mu.Unlock()
	if !leading || term != g.ledger.Term() || r.Ctx.Err() != nil {
		return query, false
	}
	query = holdersQuery{Shard: r.ID, Term: term, Objections: g.followers.Objections(r.Clock.Base.Now())}
	query.Objections = slices.DeleteFunc(query.Objections, r.spares)
	visible := r.Visible.Load()
	blocked := visible == g.reviewed && visible < r.feed.fed.Load()
	g.reviewed = visible
	if len(query.Objections) == 0 {
		return query, blocked
	}
	g.watch()
	return query, true
}

// Withdraw has the voters stop renewing a server's promises, and waits until they should have ended.
func (g *gate) Withdraw(ctx context.Context, server raft.ServerID) {
	clock := g.replica.Clock.Base
	g.mu.Lock()
	remaining := g.followers.Suspend(server, clock.Now())
	g.watch()
	g.mu.Unlock()
	if remaining > 0 {
		pacing.SleepOn(ctx, clock, remaining)
	}
}

// wantsLease reports whether a server has lately asked for a promise.
func (g *gate) wantsLease(server raft.ServerID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.followers.WantsLease(server, g.replica.Clock.Base.Now())
}

// Count returns the number of servers to which the replica has a promise, or 0 unless it leads.
func (g *gate) Count() int {
	if !g.replica.Established() {
		return 0
	}
	return len(g.replica.Host.voter.holders(g.replica.ID).Servers)
}
