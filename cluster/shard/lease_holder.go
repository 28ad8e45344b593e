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

// holder is a replica's own read lease. A [barrier] requests it together with the leader's visible index. Package lease
// has the protocol.
type holder struct {
	replica *Replica
	// pending is nil if leases are disabled.
	pending *pending.List
	held    atomic.Pointer[lease.Held]
}

// usable returns the lease if the replica may use it at now, and nil otherwise.
func (h *holder) usable(now time.Time) *lease.Held {
	held := h.held.Load()
	if !held.ValidAt(now) || h.replica.Host.ReadLeases.Declines() {
		return nil
	}
	if held.Term != 0 && !held.Confirms(leaseGroup{h.replica}.tenure()) {
		return nil
	}
	return held
}

// check reports whether the replica has a usable lease. If so, every write that was acknowledged before the call is
// either visible locally or in the returned snapshot.
//
// The guarantee only has to hold at one instant during the request. It is therefore safe for the lease to expire, or
// for the process to pause, before the state is read.
func (h *holder) check() (ahead pending.Snapshot, valid bool) {
	if h.pending == nil {
		return ahead, false
	}
	r := h.replica
	now := r.Clock.Base.Now()
	r.Host.ReadLeases.NoteRead(now)
	held := h.usable(now)
	if held == nil {
		return ahead, false
	}
	if now.Sub(held.Since) > leasepolicy.RenewalAge {
		r.RefreshAsync()
	}
	if held.Term != 0 {
		return ahead, true // no replica is ahead of the leader
	}
	return h.pending.Above(r.Visible.Load()), true
}

// awaitLogged waits until an entry in the local log is visible, and reports whether that happened in time. If not, the
// caller needs a read barrier, because the entry may never be committed.
func (h *holder) awaitLogged(ctx context.Context, index uint64) bool {
	r := h.replica
	if r.Visible.Load() < index {
		bounded, cancel := context.WithTimeout(ctx, leaseWaitTimeout)
		defer cancel()
		if r.awaitVisible(bounded, index, readtrace.Conflict) != nil {
			return false
		}
	}
	r.Host.Counts.leased.Inc()
	return true
}

// wants reports whether a lease is wanted and allowed. A restarted replica waits until it has received entries, because
// raft may still be backing off from it, and its lease would then block writes.
func (h *holder) wants(now time.Time) bool {
	follows := h.pending != nil && h.pending.Follows() && h.replica.CaughtUp()
	return follows && h.replica.Host.ReadLeases.Wants(now) && h.IsAllowed()
}

// IsAllowed reports whether the shard's configuration lets this replica hold a lease.
func (h *holder) IsAllowed() bool {
	return leaseGroup{h.replica}.Members().MayHold(raft.ServerID(h.replica.Server))
}

// take stores a lease that was requested at since, unless a newer one is held.
func (h *holder) take(since time.Time, term uint64) {
	if held := h.held.Load(); held == nil || held.Since.Before(since) {
		h.held.Store(&lease.Held{Since: since, Term: term})
	}
}

// renewalDelay applies [leasepolicy.RenewalDelay] to the lease, if a refresh that started at began has obtained one.
func (h *holder) renewalDelay(began time.Time) (delay time.Duration, renews bool) {
	held := h.held.Load()
	if held == nil || held.Since.Before(began) {
		return 0, false
	}
	return leasepolicy.RenewalDelay(h.replica.Clock.Base.Now().Sub(held.Since), RefreshInterval)
}
