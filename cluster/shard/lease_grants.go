package shard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
	"vertebra/consensus/pacing"
)

// leaseGrants is the leader's side of read leases. It ensures that no entry becomes visible until every possible lease
// holder has it in its log.
type leaseGrants struct {
	// mu serialises advancing the visible index with granting leases.
	mu sync.Mutex
	// term is the term to which the other fields apply.
	term uint64
	// earlier is the latest expiry of any lease from a previous leader, or zero if there is none.
	earlier time.Time
	holders map[raft.ServerID]*leaseGrant
	// blocked means that applied entries are waiting for lease holders, so each acknowledgement must retry advancing
	// the visible index.
	blocked atomic.Bool
	// timing means that the latency of an entry is being measured, so acknowledgements must be inspected.
	timing atomic.Bool
	// wakeAt is when the earliest timer for a lease expiry fires, or zero if none is known to be set.
	wakeAt time.Time
	// hold freezes the visible index while a cluster-wide snapshot is taken.
	hold hold
}

// leaseGrant tracks one server's lease and replication progress.
type leaseGrant struct {
	Until time.Time
	has   uint64    // match index
	moved time.Time // when the server last advanced or was up to date
	// suspendedUntil is the end of the server's suspension from leases. NextSuspension is the length of the next suspension.
	suspendedUntil time.Time
	NextSuspension time.Duration
	// asked is the time of the last lease request. The server's latency is measured for leaseSuspension afterwards, whether
	// or not it got a lease.
	asked    time.Time
	lateness lateness
}

const (
	// leaseSlow is how long a lagging holder may make no progress, and so delay writes, before it is suspended.
	leaseSlow = 200 * time.Millisecond
	// leaseBehind is how many entries a holder may lack.
	leaseBehind = 1024
	// leaseSuspension is the length of the first suspension. Each repeat doubles it, up to maxLeaseSuspension.
	leaseSuspension    = 10 * time.Second
	maxLeaseSuspension = 5 * time.Minute
)

// advanceAsLeader advances the leader's visible index towards applied, as far as all lease holders have the log. first reports
// whether this call made the term's marker visible.
func (r *Replica) advanceAsLeader(term, marker, applied uint64) (visible uint64, raised, first bool) {
	g := &r.AsLeader.grants
	g.mu.Lock()
	defer g.mu.Unlock()
	before := r.Visible.Load()
	if !g.begin(r, term) {
		return before, false, false // this node already leads a later term
	}
	if g.hold.term == term {
		return before, false, false // releasing the hold retries
	}
	raised = r.Visible.raise(g.free(r, applied))
	visible = r.Visible.Load()
	return visible, raised, before < marker && visible >= marker
}

// begin resets the state for a new term, and returns false for a stale one. Leases from earlier terms expire within
// LeaderLeaseDuration, because they were requested before a quorum entered this term.
func (g *leaseGrants) begin(r *Replica, term uint64) bool {
	if g.term >= term {
		return g.term == term
	}
	g.term, g.holders, g.earlier = term, nil, time.Time{}
	// Term 1 has no leader, so the first leader after a split has no predecessor and need not keep requests waiting.
	if term == 2 && r.State.Bounds().Generation > 0 {
		return true
	}
	if r.ID != 0 && r.Host.EarlierLeases() {
		g.earlier = r.Clock.Base.Now().Add(LeaderLeaseDuration)
		r.surveySilentMembers()
	}
	return true
}

// free returns the highest index, up to to, that the leases allow to become visible.
func (g *leaseGrants) free(r *Replica, to uint64) uint64 {
	if g.earlier.IsZero() && len(g.holders) == 0 {
		return to
	}
	// Set the flag before reading the match indexes, so that a concurrent acknowledgement is not missed.
	g.blocked.Store(true)
	now := r.Clock.Base.Now()
	free, next := to, time.Duration(LeaderLeaseDuration)
	wait := func(has uint64, until time.Time) {
		if has < to {
			free, next = min(free, has), min(next, until.Sub(now))
		}
	}
	if now.Before(g.earlier) {
		g.eachEarlierLease(r, now, to, wait)
	} else {
		g.earlier = time.Time{}
	}
	g.timing.Store(true) // set first, for the same reason
	timing := false
	for server, grant := range g.holders {
		has := r.AsLeader.Matches.In(g.term, server)
		if now.Before(grant.Until) {
			wait(has, grant.Until)
		}
		timing = grant.time(has, to, now) || timing
	}
	g.timing.Store(timing)
	if free == to {
		g.blocked.Store(to < r.feed.fed.Load()) // a call with a higher index may already be blocked
	} else {
		g.lookAgain(r, now.Add(next))
	}
	return free
}

// lookAgain schedules another attempt to advance the visible index. The caller must hold g.mu.
func (g *leaseGrants) lookAgain(r *Replica, at time.Time) {
	if !g.wakeAt.IsZero() && !at.Before(g.wakeAt) {
		return
	}
	g.wakeAt = at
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

// grant gives a read lease to a server that is keeping up. The caller must read the visible index afterwards, since the
// holder has to reach that index first.
func (r *Replica) grant(to raft.ServerID, term uint64, members consensus.Members) bool {
	if !r.MayBeLeased(members) || !hasServer(members.Servers, string(to)) || r.Host.ReadLeases.retiring.Load() {
		return false
	}
	roundTrip, measured := r.Host.Peers.RoundTrip(string(to))
	if !measured {
		roundTrip = leaseSlow
	} else if roundTrip > maxLeaseRoundTrip {
		return false
	}
	g := &r.AsLeader.grants
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.begin(r, term) {
		return false
	}
	now := r.Clock.Base.Now()
	at := g.of(to)
	at.asked, at.lateness.allowed = now, roundTrip+lateSlack
	g.timing.Store(true) // until the visible index next advances
	has, all, suspended := r.AsLeader.Matches.In(term, to), r.feed.fed.Load(), at.suspendedUntil
	at.time(has, all, now)
	if !at.keepsUp(has, all, now) {
		if at.suspendedUntil != suspended {
			r.Host.Counts.suspended.Inc()
		}
		return false
	}
	if at.lateness.isSlow(now) {
		return false
	}
	at.Until = now.Add(LeaderLeaseDuration)
	return true
}

// time starts timing an applied entry that the server lacks, unless one is already being timed. It reports whether a
// measurement is in progress.
func (at *leaseGrant) time(has, applied uint64, now time.Time) bool {
	if now.Sub(at.asked) > leaseSuspension {
		at.lateness.index = 0
	} else if at.lateness.begin(has, applied, now) {
		at.moved = now // it has every entry timed so far, so it is not stuck
	}
	return at.lateness.index != 0
}

// acknowledged completes a latency measurement when a server's match index advances.
func (g *leaseGrants) acknowledged(r *Replica, server raft.ServerID, term, has uint64) {
	if !g.timing.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if at := g.holders[server]; at != nil && term == g.term {
		now := r.Clock.Base.Now()
		if at.lateness.end(has, now) && now.Before(at.Until) {
			r.Host.Counts.suspended.Inc()
		}
	}
}

// of returns a server's entry, creating it if necessary. The caller must hold g.mu.
func (g *leaseGrants) of(server raft.ServerID) *leaseGrant {
	at := g.holders[server]
	if at == nil {
		at = &leaseGrant{NextSuspension: leaseSuspension}
		if g.holders == nil {
			g.holders = map[raft.ServerID]*leaseGrant{}
		}
		g.holders[server] = at
	}
	return at
}

// EndLease suspends a server from leases and waits for its current lease to expire.
func (r *Replica) EndLease(ctx context.Context, of raft.ServerID) {
	g, now := &r.AsLeader.grants, r.Clock.Base.Now()
	g.mu.Lock()
	at := g.of(of)
	at.suspendedUntil = now.Add(leaseSuspension)
	lasts := at.Until.Sub(now)
	g.mu.Unlock()
	if lasts > 0 {
		pacing.SleepOn(ctx, r.Clock.Base, lasts)
	}
}

// GrantedLeases returns the number of unexpired leases that the replica has granted.
func (r *Replica) GrantedLeases(now time.Time) (count int) {
	g := &r.AsLeader.grants
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, at := range g.holders {
		if now.Before(at.Until) {
			count++
		}
	}
	return count
}

// keepsUp reports whether a server with match index has may hold a lease, given the leader's index all. It suspends a
// holder that is stuck.
func (at *leaseGrant) keepsUp(has, all uint64, now time.Time) bool {
	if has >= all || has > at.has || !now.Before(at.Until) {
		at.has, at.moved = has, now
	}
	switch {
	case now.Before(at.suspendedUntil):
		return false
	case has == 0 || has+leaseBehind < all:
		return false // still catching up, so no penalty
	case now.Sub(at.moved) > leaseSlow:
		if now.Sub(at.suspendedUntil) > maxLeaseSuspension { // the last suspension was long ago
			at.NextSuspension = leaseSuspension
		}
		at.suspendedUntil = now.Add(at.NextSuspension)
		at.NextSuspension = pacing.Double(at.NextSuspension, maxLeaseSuspension)
		return false
	}
	return true
}

// lateness detects a server that acknowledges entries later than its round-trip time explains, as with a slow disk or a
// busy CPU. It times one entry at a time, from the leader's apply to the acknowledgement. A slow server gets no lease
// but is still timed, so its recovery is detected without delaying writes.
type lateness struct {
	allowed time.Duration
	// index is the entry being timed, or 0, and since is the start time. last is the newest entry sampled.
	index, last uint64
	since       time.Time
	// count rises with each late entry and falls with each timely one. The server becomes slow at maxLateCount and recovers
	// at 0.
	count  int
	slow   bool
	lateAt time.Time
}

const (
	// lateSlack is how much longer than a round trip an entry may take.
	lateSlack    = 20 * time.Millisecond
	maxLateCount = 4
)

// begin starts timing the entry at applied if the server lacks it, and reports whether it did.
func (l *lateness) begin(has, applied uint64, now time.Time) bool {
	if l.index != 0 || applied <= l.last {
		return false
	}
	l.last = applied
	if has >= applied {
		l.judge(false, now)
		return false
	}
	l.index, l.since = applied, now
	return true
}

// end records an acknowledgement and reports whether the server has just become slow.
func (l *lateness) end(has uint64, now time.Time) bool {
	if l.index == 0 || has < l.index {
		return false
	}
	was := l.slow
	l.index = 0
	l.judge(now.Sub(l.since) > l.allowed, now)
	return l.slow && !was
}

func (l *lateness) judge(late bool, now time.Time) {
	if late {
		l.count, l.lateAt = min(l.count+1, maxLateCount), now
	} else {
		l.count = max(l.count-1, 0)
	}
	l.slow = l.count == maxLateCount || l.slow && l.count > 0
}

// isSlow reports whether the server is too slow for a lease. Without new writes to measure, the status expires after
// leaseSuspension.
func (l *lateness) isSlow(now time.Time) bool { return l.slow && now.Sub(l.lateAt) < leaseSuspension }
