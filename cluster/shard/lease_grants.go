package shard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
)

// leaseGrants is what read leases ask of the leader of a shard: nothing becomes visible before
// every possible holder has it in the log.
type leaseGrants struct {
	// Mu is held while V is raised and while a lease is given: in between there is no moment at
	// which one does not know of the other.
	Mu sync.Mutex
	// term is what the rest is of.
	term uint64
	// earlier is until when leases may last that earlier leaders gave; zero is that none do.
	earlier time.Time
	Given   map[raft.ServerID]*LeaseGrant
	// Blocked: what is applied waits for others to have it, and is looked at again when they do.
	Blocked atomic.Bool
	// timing: an entry is being timed on its way to a server in Given, so acknowledgements are looked at.
	timing atomic.Bool
	// waking: a timer looks again when the next lease ends.
	waking bool
	// hold keeps V where it is while a cut is made.
	hold hold
}

// LeaseGrant is a lease, and how well its holder keeps up.
type LeaseGrant struct {
	Until time.Time
	has   uint64    // of the log
	moved time.Time // when that last was all, or more than before
	// shunned is until when it gets no lease, and shun for how long the next time.
	shunned time.Time
	Shun    time.Duration
	// asked is when it last asked for a lease. For leaseShun after that it is timed, with a lease or without.
	asked    time.Time
	lateness lateness
}

const (
	// leaseSlow is how long a holder may lack entries without getting any before it loses its
	// lease, and leaseBehind how many: writes wait for it.
	leaseSlow = 200 * time.Millisecond
	// leaseBehind is how many entries a holder may lack.
	leaseBehind = 1024
	// leaseShun is for how long it gets none then; each time twice as long, up to leaseShunMost.
	leaseShun     = 10 * time.Second
	leaseShunMost = 5 * time.Minute
)

// RaiseAs makes visible what the leader of a term has applied, as far as the holders of leases have
// it. first: it is the first time that this reaches the marker of the term.
func (r *Replica) RaiseAs(term, marker, applied uint64) (visible uint64, raised, first bool) {
	g := &r.Grants
	g.Mu.Lock()
	defer g.Mu.Unlock()
	before := r.Visible.Load()
	if !g.begin(r, term) {
		return before, false, false // it led again meanwhile, and has exposed as that leader
	}
	if g.hold.term == term {
		return before, false, false // the release exposes again
	}
	raised = r.Visible.raise(g.free(r, applied))
	visible = r.Visible.Load()
	return visible, raised, before < marker && visible >= marker
}

// begin starts anew with a later term, and returns false for one that is over. Leases of earlier
// ones last for LeaseGiven at most from now: a majority had not heard of this term when they were
// asked for.
func (g *leaseGrants) begin(r *Replica, term uint64) bool {
	if g.term >= term {
		return g.term == term
	}
	g.term, g.Given, g.earlier = term, nil, time.Time{}
	// Term 1 has no leader. So the first leader of a shard that a split has made, for which requests wait, has no predecessor.
	if term == 2 && r.State.Bounds().Generation > 0 {
		return true
	}
	if r.ID != 0 && r.Host.EarlierLeases() {
		g.earlier = r.Clock.Base.Now().Add(LeaseGiven)
	}
	return true
}

// free is how far V may rise, up to an index.
func (g *leaseGrants) free(r *Replica, to uint64) uint64 {
	if g.earlier.IsZero() && len(g.Given) == 0 {
		return to
	}
	// First, and then what the others have: a report that comes a moment later sees that it matters.
	g.Blocked.Store(true)
	now := r.Clock.Base.Now()
	free, next := to, time.Duration(LeaseGiven)
	wait := func(has uint64, until time.Time) {
		if has < to {
			free, next = min(free, has), min(next, until.Sub(now))
		}
	}
	if now.Before(g.earlier) {
		wait(r.hadByAll(now), g.earlier)
	} else {
		g.earlier = time.Time{}
	}
	g.timing.Store(true) // first, as Blocked
	timing := false
	for server, given := range g.Given {
		has := r.Matches.In(g.term, server)
		if now.Before(given.Until) {
			wait(has, given.Until)
		}
		timing = given.time(has, to, now) || timing
	}
	g.timing.Store(timing)
	if free == to {
		g.Blocked.Store(to < r.Fed.Load()) // a call with more may have been here first, and waits
	} else {
		g.lookAgain(r, next)
	}
	return free
}

// hadByAll is how much of the log all servers of the group have. A holder of an earlier leader's lease
// is among them, unless it was removed: that must have been long enough ago.
func (r *Replica) hadByAll(now time.Time) uint64 {
	members := r.Group().Members()
	if now.Sub(members.Removed) < LeaseGiven {
		return 0
	}
	had := r.Fed.Load()
	for _, s := range members.Servers {
		if string(s.ID) != r.Server {
			had = min(had, r.Matches.In(r.Grants.term, s.ID))
		}
	}
	return had
}

// lookAgain exposes after a while, when a lease has ended; g.mu is held.
func (g *leaseGrants) lookAgain(r *Replica, after time.Duration) {
	if g.waking {
		return
	}
	g.waking = r.Host.Run(func() {
		select {
		case <-r.Clock.Base.After(after):
		case <-r.Ctx.Done():
		}
		g.Mu.Lock()
		g.waking = false
		g.Mu.Unlock()
		r.Expose()
	})
}

// grant gives a server a read lease, if it keeps up. What is visible must be looked up after
// that: the holder has to have as much.
func (r *Replica) grant(to raft.ServerID, term uint64, members consensus.Members) bool {
	if !r.MayBeLeased(members) || !hasServer(members.Servers, string(to)) || r.Host.Retiring.Load() {
		return false
	}
	roundTrip, measured := r.Host.Peers.RoundTrip(string(to))
	if !measured {
		roundTrip = leaseSlow
	}
	g := &r.Grants
	g.Mu.Lock()
	defer g.Mu.Unlock()
	if !g.begin(r, term) {
		return false
	}
	now := r.Clock.Base.Now()
	at := g.of(to)
	at.asked, at.lateness.allowed = now, roundTrip+lateSlack
	g.timing.Store(true) // until V is raised next
	has, all, shunned := r.Matches.In(term, to), r.Fed.Load(), at.shunned
	at.time(has, all, now)
	if !at.keepsUp(has, all, now) {
		if at.shunned != shunned {
			r.Host.Counts.shunned.Inc()
		}
		return false
	}
	if at.lateness.isSlow(now) {
		return false
	}
	at.Until = now.Add(LeaseGiven)
	return true
}

// time begins to time an applied entry that the server lacks, unless another is being timed, and reports whether one is.
func (at *LeaseGrant) time(has, applied uint64, now time.Time) bool {
	if now.Sub(at.asked) > leaseShun {
		at.lateness.index = 0
	} else if at.lateness.begin(has, applied, now) {
		at.moved = now // it lacks nothing that was timed before, however long ago it asked
	}
	return at.lateness.index != 0
}

// acknowledged is told how much of the log of a term a server has.
func (g *leaseGrants) acknowledged(r *Replica, server raft.ServerID, term, has uint64) {
	if !g.timing.Load() {
		return
	}
	g.Mu.Lock()
	defer g.Mu.Unlock()
	if at := g.Given[server]; at != nil && term == g.term {
		now := r.Clock.Base.Now()
		if at.lateness.end(has, now) && now.Before(at.Until) {
			r.Host.Counts.shunned.Inc()
		}
	}
}

// of is what is known of a server; g.mu is held.
func (g *leaseGrants) of(server raft.ServerID) *LeaseGrant {
	at := g.Given[server]
	if at == nil {
		at = &LeaseGrant{Shun: leaseShun}
		if g.Given == nil {
			g.Given = map[raft.ServerID]*LeaseGrant{}
		}
		g.Given[server] = at
	}
	return at
}

// EndLease gives a server no more leases for a while, and returns when the last has ended.
func (r *Replica) EndLease(ctx context.Context, of raft.ServerID) {
	g, now := &r.Grants, r.Clock.Base.Now()
	g.Mu.Lock()
	at := g.of(of)
	at.shunned = now.Add(leaseShun)
	lasts := at.Until.Sub(now)
	g.Mu.Unlock()
	if lasts > 0 {
		select {
		case <-r.Clock.Base.After(lasts):
		case <-ctx.Done():
		}
	}
}

// Count is how many leases last.
func (g *leaseGrants) Count(now time.Time) (lasting int) {
	g.Mu.Lock()
	defer g.Mu.Unlock()
	for _, at := range g.Given {
		if now.Before(at.Until) {
			lasting++
		}
	}
	return lasting
}

// keepsUp reports whether a holder that has so much of the log may hold a lease.
func (at *LeaseGrant) keepsUp(has, all uint64, now time.Time) bool {
	if has >= all || has > at.has || !now.Before(at.Until) {
		at.has, at.moved = has, now
	}
	switch {
	case now.Before(at.shunned):
		return false
	case has == 0 || has+leaseBehind < all:
		return false // it will come
	case now.Sub(at.moved) > leaseSlow:
		if now.Sub(at.shunned) > leaseShunMost { // the last time was long ago
			at.Shun = leaseShun
		}
		at.shunned = now.Add(at.Shun)
		at.Shun = min(2*at.Shun, leaseShunMost)
		return false
	}
	return true
}

// lateness finds a server that gets its entries, but later than its distance explains: its disk is slow, or it has no core. One entry
// at a time is timed, from when the leader has applied it until the server acknowledges it. A server that is slow gets no lease and is
// timed on, so writes do not wait for it again to find out whether it has recovered.
type lateness struct {
	allowed time.Duration
	// index is the entry that is being timed, 0 for none, and since when; last is the newest that was judged or is being timed.
	index, last uint64
	since       time.Time
	// count rises with each late entry and falls with each other. The server is slow from lateMost until it is 0 again.
	count  int
	slow   bool
	lateAt time.Time
}

const (
	// lateSlack is how much longer than a round trip an entry may take.
	lateSlack = 20 * time.Millisecond
	lateMost  = 4
)

// begin is told what the leader has applied and what the server has, and reports whether it begins to time an entry.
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

// end is told what the server has acknowledged, and reports whether that makes it slow.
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
		l.count, l.lateAt = min(l.count+1, lateMost), now
	} else {
		l.count = max(l.count-1, 0)
	}
	l.slow = l.count == lateMost || l.slow && l.count > 0
}

// isSlow reports whether the server is to get no lease. Where nothing is written to judge it by, that ends after leaseShun.
func (l *lateness) isSlow(now time.Time) bool { return l.slow && now.Sub(l.lateAt) < leaseShun }
