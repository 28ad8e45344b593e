package leasepolicy

import (
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
	"vertebra/consensus/pacing"
)

const (
	// maxRoundTrip is the longest round trip over which a lease is granted. Beyond it, the lease would lapse between
	// renewals, and only slow the writes.
	maxRoundTrip = lease.HolderDuration / 2
	// maxStall is how long a lagging holder may make no progress, and so delay writes, before it is suspended.
	maxStall = 200 * time.Millisecond
	// maxBehind is how many entries a holder may lack.
	maxBehind = 1024
	// firstSuspension is the length of the first suspension. Each repeat doubles it, up to maxSuspension.
	firstSuspension = 10 * time.Second
	maxSuspension   = 5 * time.Minute
)

// Followers tracks, for one term, whether the followers that request leases keep up with the leader's log. The zero
// value is ready to use. The caller must serialise all calls.
type Followers struct {
	byID map[raft.ServerID]*follower
}

// follower is one server's replication progress.
type follower struct {
	match uint64
	moved time.Time // when the server last advanced or was up to date
	// suspendedUntil is the end of the server's suspension from leases, and nextSuspension the length of the next.
	suspendedUntil time.Time
	nextSuspension time.Duration
	// asked is the time of the last lease request. The server's latency is measured for firstSuspension afterwards,
	// whether or not it got a lease.
	asked    time.Time
	lateness lateness
}

// Request is a follower's request for a lease, with the leader's knowledge of that follower.
type Request struct {
	From raft.ServerID
	// Match is the follower's match index, and Applied the leader's applied index.
	Match, Applied uint64
	// RoundTrip is valid if Measured is set.
	RoundTrip time.Duration
	Measured  bool
	// Renews means that the follower's last lease has not expired.
	Renews bool
}

// Admit reports whether a follower should get a lease, and whether this request began its suspension.
func (fs *Followers) Admit(req Request, now time.Time) (admitted, suspended bool) {
	if !req.Measured {
		req.RoundTrip = maxStall
	} else if req.RoundTrip > maxRoundTrip {
		return false, false
	}
	f := fs.get(req.From)
	f.asked = now
	f.lateness.allowed = req.RoundTrip + lateSlack
	f.measure(req.Match, req.Applied, now)
	if req.Match >= req.Applied || req.Match > f.match || !req.Renews {
		f.match, f.moved = req.Match, now
	}
	switch {
	case now.Before(f.suspendedUntil):
		return false, false
	case req.Match == 0 || req.Match+maxBehind < req.Applied:
		return false, false // still catching up, so no penalty
	case now.Sub(f.moved) > maxStall:
		if now.Sub(f.suspendedUntil) > maxSuspension { // the last suspension was long ago
			f.nextSuspension = firstSuspension
		}
		f.suspendedUntil = now.Add(f.nextSuspension)
		f.nextSuspension = pacing.Double(f.nextSuspension, maxSuspension)
		return false, true
	}
	return !f.lateness.isSlow(now), false
}

// Suspend denies a server leases for some seconds.
func (fs *Followers) Suspend(server raft.ServerID, now time.Time) {
	fs.get(server).suspendedUntil = now.Add(firstSuspension)
}

// IsEmpty reports whether no follower is tracked.
func (fs *Followers) IsEmpty() bool { return len(fs.byID) == 0 }

// NoteApplied starts to time an applied entry for the followers that lack it. It reports whether any measurement is in
// progress, and so needs NoteMatch.
func (fs *Followers) NoteApplied(applied uint64, match func(raft.ServerID) uint64, now time.Time) (timing bool) {
	for server, f := range fs.byID {
		f.measure(match(server), applied, now)
		timing = timing || f.lateness.index != 0
	}
	return timing
}

// NoteMatch records an acknowledgement, and reports whether it has shown the server to be slow.
func (fs *Followers) NoteMatch(server raft.ServerID, match uint64, now time.Time) (becameSlow bool) {
	f := fs.byID[server]
	return f != nil && f.lateness.end(match, now)
}

// get returns a server's entry, creating it if necessary.
func (fs *Followers) get(server raft.ServerID) *follower {
	if fs.byID == nil {
		fs.byID = map[raft.ServerID]*follower{}
	}
	if fs.byID[server] == nil {
		fs.byID[server] = &follower{nextSuspension: firstSuspension}
	}
	return fs.byID[server]
}

// measure starts timing an applied entry that the server lacks, unless one is already being timed.
func (f *follower) measure(match, applied uint64, now time.Time) {
	if now.Sub(f.asked) > firstSuspension {
		f.lateness.index = 0
	} else if f.lateness.begin(match, applied, now) {
		f.moved = now // it has every entry timed so far, so it is not stuck
	}
}
