package leasepolicy

import (
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
)

const (
	// MaxRoundTrip is the longest round trip over which a lease is granted. Beyond it, the lease would lapse between
	// renewals, and only slow the writes.
	MaxRoundTrip = lease.HolderDuration / 2
	// An acknowledgement is late, or overdue, if it takes this much longer than a round trip.
	lateAfter    = 20 * time.Millisecond
	overdueAfter = 200 * time.Millisecond
	// overdueLasts is how long an overdue acknowledgement denies a lease after it has arrived. If the follower is still
	// behind, the next one is overdue by then.
	overdueLasts = time.Second
	// maxBehind is how many entries a holder may lack.
	maxBehind = 1024
	// timedFor is how long after its last request a follower is timed, whether or not it got a lease.
	timedFor = 10 * time.Second
	// suspension is how long [Followers.Suspend] lasts.
	suspension = 10 * time.Second
)

// Followers times, for one term of one shard, the acknowledgements of the followers that request leases. It bounds the
// wait of a write: whatever is thought of its node, a follower that is catching up or overdue gets no lease.
//
// One entry at a time is timed, from when the leader applies it. A majority has it by then, so followers that are all
// equally slow are not late. The caller must serialise all calls.
type Followers struct {
	// Peers receives the timings, and knows which nodes are unsteady.
	Peers *Peers
	byID  map[raft.ServerID]*follower
}

// follower is one server's replication progress.
type follower struct {
	server raft.ServerID
	// asked, roundTrip and admitted describe the last request.
	asked       time.Time
	roundTrip   time.Duration
	admitted    bool
	deniedUntil time.Time
	// awaited is the entry being timed, or 0, and since is when that began. sampled is the newest entry considered.
	awaited, sampled uint64
	since            time.Time
}

// Request is a follower's request for a lease, with the leader's knowledge of that follower.
type Request struct {
	From raft.ServerID
	// Match is the follower's match index, and Applied the leader's applied index.
	Match, Applied uint64
	// RoundTrip is the shortest recent round trip, or 0 if none has been measured.
	RoundTrip time.Duration
}

// Admit reports whether a follower should get a lease, and whether it thereby loses one.
func (fs *Followers) Admit(req Request, now time.Time) (admitted, withdrawn bool) {
	f := fs.get(req.From)
	catchingUp := req.Match == 0 || req.Match+maxBehind < req.Applied
	if !catchingUp && req.RoundTrip <= MaxRoundTrip {
		f.asked, f.roundTrip = now, req.RoundTrip
		fs.measure(f, req.Match, req.Applied, now)
		overdue := f.awaited != 0 && f.delay(now) > overdueAfter
		admitted = !overdue && !now.Before(f.deniedUntil) && !fs.Peers.isUnsteady(req.From)
	}
	withdrawn = f.admitted && !admitted
	f.admitted = admitted
	return admitted, withdrawn
}

// Suspend denies a server leases for some seconds.
func (fs *Followers) Suspend(server raft.ServerID, now time.Time) {
	f := fs.get(server)
	f.admitted = false
	f.deny(now.Add(suspension))
}

// IsEmpty reports whether no follower is tracked.
func (fs *Followers) IsEmpty() bool { return len(fs.byID) == 0 }

// NoteApplied starts to time an applied entry for the followers that lack it. It reports whether any measurement is in
// progress, and so needs NoteMatch.
func (fs *Followers) NoteApplied(applied uint64, match func(raft.ServerID) uint64, now time.Time) (timing bool) {
	for server, f := range fs.byID {
		fs.measure(f, match(server), applied, now)
		timing = timing || f.awaited != 0
	}
	return timing
}

// NoteMatch records an acknowledgement.
func (fs *Followers) NoteMatch(server raft.ServerID, match uint64, now time.Time) {
	f := fs.byID[server]
	if f == nil || f.awaited == 0 || match < f.awaited {
		return
	}
	f.awaited = 0
	fs.Peers.noteAck(server, f.delay(now))
	if f.delay(now) > overdueAfter {
		f.deny(now.Add(overdueLasts))
	}
}

// get returns a server's entry, creating it if necessary.
func (fs *Followers) get(server raft.ServerID) *follower {
	if fs.byID == nil {
		fs.byID = map[raft.ServerID]*follower{}
	}
	if fs.byID[server] == nil {
		fs.byID[server] = &follower{server: server}
	}
	return fs.byID[server]
}

// measure starts timing an applied entry that a follower lacks, unless one is already being timed.
func (fs *Followers) measure(f *follower, match, applied uint64, now time.Time) {
	fs.NoteMatch(f.server, match, now)
	switch {
	case now.Sub(f.asked) > timedFor:
		f.awaited, f.sampled = 0, 0
	case f.awaited != 0, applied <= f.sampled:
	case match >= applied:
		f.sampled = applied
		fs.Peers.noteAck(f.server, 0)
	default:
		f.awaited, f.sampled, f.since = applied, applied, now
	}
}

// delay returns how much longer than a round trip the timed entry has taken.
func (f *follower) delay(now time.Time) time.Duration { return now.Sub(f.since) - f.roundTrip }

// deny denies the follower leases until at least the given time.
func (f *follower) deny(until time.Time) {
	if until.After(f.deniedUntil) {
		f.deniedUntil = until
	}
}
