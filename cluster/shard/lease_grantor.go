package shard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/consensus/pacing"
)

// grantor is the leader's side of read leases. It advances the visible index as far as its [lease.Ledger] allows, and
// tries again after each acknowledgement or expiry that may allow more.
type grantor struct {
	replica *Replica

	// mu serialises advancing the visible index with granting leases, and guards the fields below it.
	mu        sync.Mutex
	ledger    lease.Ledger
	followers leasepolicy.Followers
	// wakeAt is when the earliest timer for a lease expiry fires, or zero if none is known to be set.
	wakeAt time.Time
	// hold freezes the visible index while a cluster-wide snapshot is taken.
	hold hold
	// blocked means that applied entries are waiting for lease holders, and timing that the latency of an entry is
	// being measured. Acknowledgements read both without the lock.
	blocked, timing atomic.Bool
}

// advance advances the leader's visible index towards applied, as far as all lease holders have the log. first reports
// whether this call made the term's marker visible.
func (g *grantor) advance(term, marker, applied uint64) (visible uint64, raised, first bool) {
	r := g.replica
	g.mu.Lock()
	defer g.mu.Unlock()
	before := r.Visible.Load()
	if !g.enter(term) {
		return before, false, false // this node already leads a later term
	}
	if g.hold.term == term {
		return before, false, false // releasing the hold retries
	}
	raised = r.Visible.raise(g.limit(applied))
	visible = r.Visible.Load()
	return visible, raised, before < marker && visible >= marker
}

// enter begins a term if it is new, and returns false for a stale one. The caller must hold g.mu.
func (g *grantor) enter(term uint64) bool {
	if term <= g.ledger.Term() {
		return term == g.ledger.Term()
	}
	r := g.replica
	g.followers = leasepolicy.Followers{Peers: &r.Host.LeasePeers}
	g.ledger.Begin(lease.Election{
		Leader:       raft.ServerID(r.Server),
		Term:         term,
		LeasesUnused: r.ID == 0 || !r.Host.EarlierLeases(),
		Reshaped:     r.State.Bounds().Generation > 0,
	}, r.Clock.Base.Now())
	if !g.ledger.IsEmpty() {
		r.Host.failover.survey.addIfSilent(r)
	}
	return true
}

// limit returns the highest index, up to applied, that may become visible. The caller must hold g.mu.
func (g *grantor) limit(applied uint64) uint64 {
	if g.ledger.IsEmpty() && g.followers.IsEmpty() {
		return applied
	}
	// Set the flags before reading the match indexes, so that a concurrent acknowledgement is not missed.
	g.blocked.Store(true)
	g.timing.Store(true)
	r := g.replica
	now := r.Clock.Base.Now()
	g.timing.Store(g.followers.NoteApplied(applied, g.match, now))
	limit, retry := g.ledger.Limit(applied, leaseGroup{r}, now)
	if limit == applied {
		g.blocked.Store(applied < r.feed.fed.Load()) // a call with a higher index may already be blocked
	} else {
		g.retryAt(retry)
	}
	return limit
}

// match returns a server's match index in the ledger's term. The caller must hold g.mu.
func (g *grantor) match(server raft.ServerID) uint64 {
	return g.replica.AsLeader.Matches.In(g.ledger.Term(), server)
}

// retryAt schedules another attempt to advance the visible index. The caller must hold g.mu.
func (g *grantor) retryAt(at time.Time) {
	if !g.wakeAt.IsZero() && !at.Before(g.wakeAt) {
		return
	}
	g.wakeAt = at
	r := g.replica
	r.Host.Background.Run(func() {
		pacing.SleepOn(r.Ctx, r.Clock.Base, at.Sub(r.Clock.Base.Now()))
		g.mu.Lock()
		if g.wakeAt.Equal(at) {
			g.wakeAt = time.Time{}
		}
		g.mu.Unlock()
		r.AdvanceVisible()
	})
}

// Report returns this leader's report for a peer, and tries to grant a lease if one is requested. seen is the peer's
// visible index.
func (g *grantor) Report(from string, seen uint64, wantsLease bool) VisibleReport {
	r := g.replica
	r.AsLeader.Reports.note(from, seen, r.Visible.Load(), r.Clock.Base.Now())
	tenure := leaseGroup{r}.tenure()
	if !tenure.Leading {
		return VisibleReport{Verdict: StatusNotLeader}
	}
	members := r.Group().Membership.Members()
	granted := wantsLease && g.grant(raft.ServerID(from), tenure.Term, leaseGroup{r}.describe(members))
	visible := r.Visible.Load() // must be read after the grant, since the holder has to reach it first
	if !tenure.IsCurrent(visible) {
		return VisibleReport{Verdict: StatusNotLeader}
	}
	configuration := uint64(0) // 0 if uncommitted, which makes the requester use CallProve
	if members.Committed {
		configuration = members.Index
	}
	return VisibleReport{StatusOK, tenure.Term, configuration, visible, granted}
}

// grant gives a server a lease if the policy admits it and the ledger allows it.
func (g *grantor) grant(to raft.ServerID, term uint64, members lease.Members) bool {
	r := g.replica
	if r.Host.ReadLeases.IsRetiring() {
		return false
	}
	roundTrip, _ := r.Host.Peers.ShortestRoundTrip(string(to))
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.enter(term) {
		return false
	}
	now := r.Clock.Base.Now()
	g.timing.Store(true) // until the visible index next advances
	admitted, withdrawn := g.followers.Admit(leasepolicy.Request{
		From:      to,
		Match:     g.match(to),
		Applied:   r.feed.fed.Load(),
		RoundTrip: roundTrip,
	}, now)
	if withdrawn {
		r.Host.Counts.countWithdrawal(string(to))
	}
	return admitted && g.ledger.Grant(to, term, members, now)
}

// noteMatch completes a latency measurement when a server's match index advances.
func (g *grantor) noteMatch(server raft.ServerID, term, match uint64) {
	if !g.timing.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if term == g.ledger.Term() {
		g.followers.NoteMatch(server, match, g.replica.Clock.Base.Now())
	}
}

// Withdraw suspends a server from leases and waits for its current lease to expire.
func (g *grantor) Withdraw(ctx context.Context, server raft.ServerID) {
	clock := g.replica.Clock.Base
	now := clock.Now()
	g.mu.Lock()
	g.followers.Suspend(server, now)
	remaining := g.ledger.Expiry(server).Sub(now)
	g.mu.Unlock()
	if remaining > 0 {
		pacing.SleepOn(ctx, clock, remaining)
	}
}

// Count returns the number of unexpired leases that the replica has granted.
func (g *grantor) Count(now time.Time) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ledger.Count(now)
}
