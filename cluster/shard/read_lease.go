package shard

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
	"vertebra/storage/record"
)

// A read lease lets a replica serve linearizable reads without contacting other nodes. While the lease is valid, no
// entry becomes visible anywhere until it is in the holder's log. The granting leader and all later leaders enforce
// this (lease_grants.go).
//
// Lease requests are piggybacked on requests for the visible index. Only replicas that are being read request one, so
// writes never wait for an idle replica (lease_demand.go). docs/operations/cluster.md states the assumptions about clocks.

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
	// leaseWanted is the longest interval between reads that justifies a lease.
	leaseWanted = time.Second
	// leaseWaitTimeout is how long a leased read waits for a logged entry to become visible before it contacts the leader.
	leaseWaitTimeout = 50 * time.Millisecond
	// leaseMargin is the minimum time between a renewal and the expiry.
	leaseMargin = 50 * time.Millisecond
)

// lease is a replica's read lease.
type lease struct {
	// touched is nil if leases are disabled.
	touched *SlotTracker
	held    atomic.Pointer[HeldLease]
	// With LeaseSetting.Always, asked is the uptime of the last linearizable read, and wanted is the uptime until which
	// to request leases.
	asked, wanted atomic.Int64
	// demand is used with LeaseSetting.Auto.
	demand leaseDemand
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

// wholeShard is the pseudo-slot for a read of the entire shard, such as a search.
const wholeShard record.Slot = record.ControlSlot

// leased reports whether a lease guarantees that every write to slot acknowledged before the call is visible locally.
//
// The guarantee only has to hold at one instant during the request. It is therefore safe for the lease to expire, or
// for the process to pause, before the state is read.
func (r *Replica) leased(ctx context.Context, slot record.Slot) bool {
	if !r.lease.isTaken(r.Host) {
		return false
	}
	now := r.Clock.Base.Now()
	r.lease.countRead(r.Host, now)
	held := r.lease.held.Load()
	if !held.ValidAt(now) {
		return false
	}
	if now.Sub(held.Since) > LeaseRenewalAge {
		r.RefreshAsync()
	}
	if held.term != 0 {
		return r.leads(held)
	}
	need := r.lease.touched.Newest(slot)
	if r.Visible.Load() >= need {
		return true
	}
	bounded, cancel := context.WithTimeout(ctx, leaseWaitTimeout)
	defer cancel()
	return r.Visible.Wait(bounded, need) == nil
}

// isTaken reports whether leases are enabled for the replica.
func (l *lease) isTaken(h *Host) bool { return l.touched != nil && h.ReadLeases.Honoured() }

// countRead records a linearizable read.
func (l *lease) countRead(h *Host, now time.Time) {
	if !h.ReadLeases.Always {
		l.demand.reads.Add(1)
		return
	}
	uptime := h.Uptime(now)
	if before := l.asked.Load(); uptime-time.Duration(before) > LeaseRenewalAge/10 { // limit cache-line contention
		l.asked.Store(int64(uptime))
		if before != 0 && uptime-time.Duration(before) < leaseWanted {
			l.wanted.Store(int64(uptime + leaseWanted))
		}
	}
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

// covers reports whether the lease lets a replica at the given visible index serve any read without waiting.
func (l *lease) covers(now time.Time, visible uint64) bool {
	return l.touched != nil && l.held.Load().ValidAt(now) && visible >= l.touched.last.Load()
}

// wantsLease reports whether to request a lease. A restarted replica waits until it has received entries, because raft
// may still be backing off from it, and its lease would then block writes.
func (r *Replica) wantsLease(now time.Time) bool {
	if !r.lease.isTaken(r.Host) || !r.lease.touched.follows.Load() || r.Host.ReadLeases.retiring.Load() {
		return false
	}
	uptime := r.Host.Uptime(now)
	wanted := uptime < time.Duration(r.lease.wanted.Load())
	if !r.Host.ReadLeases.Always {
		wanted = r.lease.demand.pays(uptime, r.Established())
	}
	return wanted && r.MayBeLeased(r.Group().Membership.Members())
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
