package shard

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/pending"
	"vertebra/consensus"
)

// A read lease lets a replica serve linearizable reads without contacting other nodes. While the lease is valid, no
// entry becomes visible anywhere until it is in the holder's log. The granting leader and all later leaders enforce
// this (lease_grants.go).
//
// A leased read waits only for the entries in that log that could change its result (package pending). Lease requests are
// piggybacked on requests for the visible index. Only a node that is being read makes them, so writes never wait for an
// idle one. docs/operations/cluster.md states the assumptions about clocks.

const (
	// HolderLeaseDuration is how long the holder uses a lease, counted from its request. The margin to LeaderLeaseDuration tolerates clock
	// rates that differ by 50%. A shorter lease would expire before it could be renewed between data centres, and a
	// longer one would block writes for longer when a holder fails.
	HolderLeaseDuration = 320 * time.Millisecond
	// LeaderLeaseDuration is how long the leader honours a lease, counted from the grant. A new leader assumes that leases exist
	// for this long.
	LeaderLeaseDuration = 480 * time.Millisecond
	// LeaseRenewalAge is the age at which a read triggers a background renewal.
	LeaseRenewalAge = 100 * time.Millisecond
	// maxLeaseRoundTrip is the longest round trip over which a lease is granted. Beyond it, the lease would lapse between
	// renewals, and only slow the writes.
	maxLeaseRoundTrip = HolderLeaseDuration / 2
	// leaseWaitTimeout is how long a leased read waits for a logged entry to become visible before it contacts the leader.
	leaseWaitTimeout = 200 * time.Millisecond
	// leaseMargin is the minimum time between a renewal and the expiry.
	leaseMargin = 50 * time.Millisecond
)

// lease is a replica's read lease.
type lease struct {
	// pending is nil if leases are disabled.
	pending *pending.List
	held    atomic.Pointer[HeldLease]
}

// HeldLease is the holder's record of a read lease. It is immutable.
type HeldLease struct {
	Since time.Time // when the request was sent
	// term is the leader's term if it granted the lease to itself, and 0 on a follower.
	term uint64
}

// ValidAt reports whether the lease is valid at now.
func (h *HeldLease) ValidAt(now time.Time) bool {
	return h != nil && passed(h.Since, now) < HolderLeaseDuration
}

// hold stores a lease that was requested at since, unless a newer one is held.
func (l *lease) hold(since time.Time, term uint64) {
	if have := l.held.Load(); have == nil || have.Since.Before(since) {
		l.held.Store(&HeldLease{since, term})
	}
}

// checkLease reports whether the replica has a valid lease. If so, every write that was acknowledged before the call is
// either visible locally or in the returned snapshot.
//
// The guarantee only has to hold at one instant during the request. It is therefore safe for the lease to expire, or
// for the process to pause, before the state is read.
func (r *Replica) checkLease() (ahead pending.Snapshot, valid bool) {
	if r.lease.pending == nil {
		return ahead, false
	}
	now := r.Clock.Base.Now()
	r.Host.ReadLeases.noteRead(r.Host.Uptime(now))
	held := r.lease.held.Load()
	if !held.ValidAt(now) {
		return ahead, false
	}
	if now.Sub(held.Since) > LeaseRenewalAge {
		r.RefreshAsync()
	}
	if held.term != 0 {
		return ahead, r.leads(held)
	}
	return r.lease.pending.Above(r.Visible.Load()), true
}

// awaitLogged waits until an entry in the local log is visible, and reports whether that happened in time. If not, the
// caller needs a read barrier, because the entry may never be committed.
func (r *Replica) awaitLogged(ctx context.Context, index uint64) bool {
	if r.Visible.Load() < index {
		defer background.Waiting(ctx).Done()
		r.noteVisibility(ctx)
		bounded, cancel := context.WithTimeout(ctx, leaseWaitTimeout)
		defer cancel()
		if r.Visible.Wait(bounded, index) != nil {
			return false
		}
	}
	r.Host.Counts.leased.Inc()
	return true
}

// renewalDelay follows a refresh that started at began. It reports whether that obtained a lease that would expire
// before the next regular poll completes, and if so when to renew it. This lets a distant replica keep its lease
// between reads.
func (l *lease) renewalDelay(r *Replica, began time.Time) (delay time.Duration, renews bool) {
	held := l.held.Load()
	if held == nil || held.Since.Before(began) {
		return 0, false
	}
	took := r.Clock.Base.Now().Sub(held.Since)
	return max(0, LeaseRenewalAge-took), RefreshInterval+took+leaseMargin >= HolderLeaseDuration
}

// leads reports whether this node still leads the term of its own lease, which the caller has found valid. Any newer
// leader cannot have made an entry visible: it must wait until the lease expires or this node has its log, and hence
// its term.
func (r *Replica) leads(held *HeldLease) bool {
	term, _, leading := r.Tenure()
	return leading && term == held.term
}

// wantsLease reports whether to request a lease. A restarted replica waits until it has received entries, because raft
// may still be backing off from it, and its lease would then block writes.
func (r *Replica) wantsLease(now time.Time) bool {
	if r.lease.pending == nil || !r.lease.pending.Follows() || !r.Host.ReadLeases.isWanted(r.Host.Uptime(now)) {
		return false
	}
	return r.MayBeLeased(r.Group().Membership.Members())
}

// MayBeLeased reports whether the shard can use leases. Every potential leader must honour them, so the configuration
// must also be committed.
func (r *Replica) MayBeLeased(members consensus.Members) bool {
	return members.Committed && r.Host.Places.Leases(members.Servers)
}

// takeLeaderLease turns a leadership confirmation that started at asked into the leader's own lease, if one is wanted and
// allowed.
func (r *Replica) takeLeaderLease(asked time.Time, term uint64) {
	if !r.wantsLease(asked) {
		return
	}
	// Check membership after the confirmation, so that a removed server gets no lease.
	if members := r.Group().Membership.Members(); r.MayBeLeased(members) && hasServer(members.Servers, r.Server) {
		r.lease.hold(asked, term)
	}
}

func hasServer(servers []raft.Server, id string) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
}
