package shard

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/cluster/shard/pending"
	"vertebra/cluster/shard/readtrace"
)

// leaseWaitTimeout is how long a leased read waits for a logged entry to become visible before it contacts the leader.
const leaseWaitTimeout = 200 * time.Millisecond

// holder is a replica's own read lease, for which [Table.RenewLeases] collects promises. Package lease has the protocol.
type holder struct {
	replica *Replica
	// pending is nil if leases are disabled.
	pending *pending.List
	// held is nil until the replica first wants a lease.
	held     atomic.Pointer[lease.Held]
	renewing atomic.Bool
}

// leaseLog returns the state of a replica's log, without its last index, which needs a lock.
func leaseLog(r *Replica) (log lease.Log) {
	g := r.Group()
	log.Erased = g.ErasedEnd()
	log.Visible = r.Visible.Load()
	log.Committed = g.CommitIndex()
	m := g.Membership.Members()
	log.Members = lease.Members{Index: m.Index, Servers: m.Servers, Voters: m.Voters, EarlierVoters: m.EarlierVoters}
	return log
}

func tenureOf(r *Replica) lease.Tenure {
	term, marker, leading := r.Tenure()
	return lease.Tenure{Leading: leading, Term: term, Marker: marker, Released: r.AsLeader.Gate.released.Load()}
}

// IsValid reports whether the replica has a lease that it may use.
func (h *holder) IsValid() bool {
	since, enough := h.since()
	return enough && h.replica.Host.pauses.lasts(since)
}

// SeemsValid is like IsValid, but does not read the outside clock. It is for choices on which no result depends.
func (h *holder) SeemsValid() bool {
	since, enough := h.since()
	return enough && lease.Lasts(since, lease.Instant{Own: h.replica.Clock.Base.Now()})
}

// since is [lease.Held.Since] for the replica. The caller must read the clocks afterwards.
func (h *holder) since() (since *lease.Instant, enough bool) {
	held := h.held.Load()
	if held == nil || h.replica.Host.ReadLeases.Declines() {
		return nil, false
	}
	return held.Since(raft.ServerID(h.replica.Server), leaseLog(h.replica))
}

// check reports whether the replica has a usable lease by the node's own clocks, and adds it to what a read relies on.
// Once [pauseGuard.confirm] has accepted that, every write that was acknowledged before the call is either visible
// locally or in the returned snapshot.
//
// The guarantee only has to hold at one instant during the request. It is therefore safe for the lease to expire, or
// for the process to pause, before the state is read.
func (h *holder) check(on *reliance) (ahead pending.Snapshot, valid bool) {
	if h.pending == nil {
		return ahead, false
	}
	r := h.replica
	since, enough := h.since()
	now := r.Shard.NoteRead()
	if !enough || !lease.Lasts(since, lease.Instant{Own: now}) {
		h.request(now)
		return ahead, false
	}
	on.lease = lease.Earlier(on.lease, since)
	tenure := tenureOf(r)
	visible := r.Visible.Load()
	if tenure.IsCurrent(visible) {
		return ahead, true // no replica is ahead of the leader
	}
	ahead = h.pending.Above(visible)
	if tenure.ShowsMarker(visible) {
		ahead = ahead.UpTo(tenure.Released) // the leader knows that no replica shows a later entry
	}
	return ahead, true
}

// awaitLogged waits until an entry in the local log is visible, and reports whether that happened in time. If not, the
// caller needs a read barrier, because the entry may never be committed.
func (h *holder) awaitLogged(ctx context.Context, patience Patience, index uint64) bool {
	r := h.replica
	if r.Visible.Load() < index {
		if !r.mayWait(patience) {
			return false
		}
		bounded, cancel := context.WithTimeout(ctx, leaseWaitTimeout)
		defer cancel()
		if r.awaitVisible(bounded, index, readtrace.Conflict) != nil {
			return false
		}
	}
	r.Host.Counts.leased.Inc()
	return true
}

// NoteRead records a linearizable read, and returns the time. Reads of the control group do not count, because every
// node makes them.
func (s *Shard) NoteRead() time.Time {
	now := s.Host.Clock.Base.Now()
	if s.ID != 0 {
		s.Host.ReadLeases.NoteRead(now)
	}
	return now
}

// request starts the renewals without waiting for the next tick, if a lease is wanted.
func (h *holder) request(now time.Time) {
	if h.renewing.Load() || !h.wants(now) {
		return
	}
	select {
	case h.replica.Host.leaseWanted <- struct{}{}:
	default:
	}
}

// wants reports whether a lease is wanted and allowed. A restarted replica waits until it has received an append, because
// raft may still be backing off from it, and its lease would then block writes.
func (h *holder) wants(now time.Time) bool {
	r := h.replica
	if !r.Host.ReadLeases.Wants(now) || !r.CaughtUp() || r.Group().CommitIndex() == 0 || !h.IsAllowed() {
		return false
	}
	if !r.Host.pauses.covers(r) {
		return false // the promises would not count, so writes would wait for them in vain
	}
	if r.Host.Relay(r.Shard.Leader()) != "" {
		return false // no entry can reach the replica, so every write would wait until it loses its lease
	}
	age, known := r.Age()
	isRecent := known && age < leasepolicy.MaxAge
	return isRecent || h.SeemsValid()
}

// IsAllowed reports whether the members' settings let this replica hold a lease.
func (h *holder) IsAllowed() bool {
	r := h.replica
	members := leaseLog(r).Members
	return r.Host.ReadLeases.Honoured() && members.Has(raft.ServerID(r.Server)) && r.Host.Places.Leases(members.Servers)
}

// take stores a promise that was requested after beginRenewal.
func (h *holder) take(p lease.Promise) {
	for {
		held := h.held.Load()
		if h.held.CompareAndSwap(held, new(held.With(p))) {
			return
		}
	}
}
