package shard

import (
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
	"vertebra/storage/record"
)

// Tests of whole nodes and the simulator use these methods to observe a replica, or to stop it at a chosen point. A
// running node calls none of them.

// StallApply stops the apply loop between writing a batch and making it visible, until resume is called.
func (r *Replica) StallApply() (resume func()) {
	r.feed.stall.Lock()
	return r.feed.stall.Unlock
}

// FedIndex returns the log index up to which the replica's in-memory state is current.
func (r *Replica) FedIndex() uint64 { return r.feed.fed.Load() }

// StallResize makes a searchable replica report that it is not, which delays splits and merges until resume is called.
func (r *Replica) StallResize() (resume func()) {
	r.indexing.searchable.Store(false)
	return func() { r.indexing.searchable.Store(true) }
}

// Stall blocks a leader's lease grants and its visible index until resume is called. Simulated time stops while
// either is blocked.
func (g *grantor) Stall() (resume func()) {
	g.mu.Lock()
	return g.mu.Unlock
}

// TryStallRefresh suppresses [Replica.RefreshAsync] until resume is called. It returns nil if a refresh is running.
func (r *Replica) TryStallRefresh() (resume func()) {
	if !r.asFollower.pulling.CompareAndSwap(false, true) {
		return nil
	}
	return func() { r.asFollower.pulling.Store(false) }
}

// Last returns the replica's latest read lease, which may have expired, or nil if it never had one.
func (h *holder) Last() *lease.Held { return h.held.Load() }

// IndexFor returns the log index that a leased read of slot would need. Leases must be enabled.
func (h *holder) IndexFor(slot record.Slot) uint64 {
	return h.pending.Above(0).ForSlot(slot)
}

// Inspect calls inspect with the expiry of the last lease granted to server, which cannot be renewed meanwhile. It
// never blocks, and does nothing if there is no such lease or the grants are in use.
func (g *grantor) Inspect(server string, inspect func(until time.Time)) {
	if !g.mu.TryLock() {
		return
	}
	defer g.mu.Unlock()
	if until := g.ledger.Expiry(raft.ServerID(server)); !until.IsZero() {
		inspect(until)
	}
}

// RoundState reports whether a request for visible indexes is pending for server, and whether it has been sent.
func (h *Host) RoundState(server string) (pending, sent bool) {
	h.rounds.mu.Lock()
	defer h.rounds.mu.Unlock()
	at := h.rounds.peers[server]
	return at != nil, at != nil && at.inFlight > 0 && !at.gathering
}

// StallCopy makes it seem that the replica's copy last made progress longer ago than is allowed.
func StallCopy(r *Replica) {
	r.copying.mu.Lock()
	defer r.copying.mu.Unlock()
	r.copying.advanced = r.copying.advanced.Add(-2 * copyStallTimeout)
}

// MarkFresh makes it seem that the replica had caught up with its leader at the given time.
func MarkFresh(r *Replica, at time.Time) { r.asFollower.markFresh(at) }

// CatchesUpAt reports whether the replica counts as having caught up if a poll that was sent at the given time returns
// index. The time must be later than that of any real poll.
func CatchesUpAt(r *Replica, index uint64, asked time.Time) bool {
	followerReadIndex(r, index, asked, false).tryReach()
	fresh := r.asFollower.freshAt.Load()
	return fresh != nil && fresh.Equal(asked)
}
