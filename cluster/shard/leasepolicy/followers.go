package leasepolicy

import (
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
)

const (
	// MaxRoundTrip is the longest round trip over which a voter makes a promise. Beyond it, the promise would lapse between
	// renewals, and only slow the writes.
	MaxRoundTrip = lease.HolderDuration / 2
	// An acknowledgement is late, or overdue, if it takes this much longer than a round trip.
	lateAfter    = 20 * time.Millisecond
	overdueAfter = 200 * time.Millisecond
	// objectAfter is the delay from which the leader objects, so that the voters refuse a holder once it is overdue.
	objectAfter = overdueAfter - 2*ObjectionInterval
	// timedFor is how long a follower is timed after it last wanted a lease, whether or not it got one.
	timedFor = 10 * time.Second
	// suspension is how long [Followers.Suspend] lasts.
	suspension = 10 * time.Second
)

// Followers times, for one term of one shard, the acknowledgements of the followers that want leases. It bounds the
// wait of a write: whatever is thought of its node, the leader objects to a follower that is overdue.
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
	wanted, suspendedUntil time.Time
	roundTrip              time.Duration
	// awaited is the entry being timed, or 0, and since is when that began. sampled is the newest entry considered.
	awaited, sampled uint64
	since            time.Time
}

// NoteHolder records that a server has asked the leader for a promise, or has one from another voter. roundTrip is the
// shortest recent one, or 0 if there is no connection. It reports whether the leader has a lasting objection.
func (fs *Followers) NoteHolder(server raft.ServerID, roundTrip time.Duration, now time.Time) (objects bool) {
	if fs.byID == nil {
		fs.byID = map[raft.ServerID]*follower{}
	}
	f := fs.byID[server]
	if f == nil {
		f = new(follower)
		fs.byID[server] = f
	}
	f.wanted = now
	f.roundTrip = min(roundTrip, 2*MaxRoundTrip) // the most that a voter between the two can explain
	return fs.isBarred(server, now)
}

// WantsLease reports whether a server has asked for a promise, or had one, within the last second.
func (fs *Followers) WantsLease(server raft.ServerID, now time.Time) bool {
	f := fs.byID[server]
	return f != nil && now.Sub(f.wanted) <= time.Second
}

// Suspend objects to a server for some seconds, if it wants a lease. It returns how long its promises may still last.
func (fs *Followers) Suspend(server raft.ServerID, now time.Time) time.Duration {
	if !fs.WantsLease(server, now) {
		return 0
	}
	fs.byID[server].suspendedUntil = now.Add(suspension)
	return 3*ObjectionInterval + MaxRoundTrip/2 + lease.VoterDuration
}

// IsSuspended reports whether a call of Suspend is in effect.
func (fs *Followers) IsSuspended(server raft.ServerID, now time.Time) bool {
	f := fs.byID[server]
	return f != nil && now.Before(f.suspendedUntil)
}

func (fs *Followers) isBarred(server raft.ServerID, now time.Time) bool {
	return fs.IsSuspended(server, now) || fs.Peers.IsUnsteady(server)
}

// Measure ends the timing of acknowledged entries, and starts to time the applied entry for the followers that lack it.
// It reports whether any timing is in progress, and so needs a call after the next acknowledgement.
func (fs *Followers) Measure(applied uint64, match func(raft.ServerID) uint64, now time.Time) (timing bool) {
	for server, f := range fs.byID {
		if now.Sub(f.wanted) > timedFor {
			delete(fs.byID, server)
			continue
		}
		has := match(server)
		if f.awaited != 0 && has >= f.awaited {
			f.awaited = 0
			fs.Peers.noteAck(server, f.delay(now))
		}
		switch {
		case f.awaited != 0, applied <= f.sampled:
		case has >= applied:
			f.sampled = applied
			fs.Peers.noteAck(server, 0)
		default:
			f.awaited, f.sampled, f.since = applied, applied, now
		}
		timing = timing || f.awaited != 0
	}
	return timing
}

// Objections returns the leader's objections, as of the last call of Measure.
func (fs *Followers) Objections(now time.Time) (all []Objection) {
	for server, f := range fs.byID {
		switch {
		case fs.isBarred(server, now):
			all = append(all, Objection{Holder: server})
		case f.awaited != 0 && f.delay(now) > objectAfter:
			all = append(all, Objection{Holder: server, Entry: f.awaited})
		}
	}
	return all
}

// delay returns how much longer than a round trip the timed entry has taken.
func (f *follower) delay(now time.Time) time.Duration { return now.Sub(f.since) - f.roundTrip }
