package shard

import (
	"context"
	"time"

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
	r.Indexing.SetSearchable(false)
	return func() { r.Indexing.SetSearchable(true) }
}

// Promises returns the replica's latest promises, which may have ended.
func (h *holder) Promises() lease.Held {
	if held := h.held.Load(); held != nil {
		return *held
	}
	return nil
}

// ValidAt is like SeemsValid at a given time.
func (h *holder) ValidAt(now time.Time) bool { return h.LastsAt(lease.Instant{Own: now}) }

// LastsAt is like IsValid at a given reading of the clocks.
func (h *holder) LastsAt(now lease.Instant) bool {
	since, enough := h.since()
	return enough && lease.Lasts(since, now)
}

// Renew asks the voters for promises at once, if the replica wants a lease.
func (h *holder) Renew() { h.replica.Shard.table.renewLeases(false) }

// IndexFor returns the log index that a leased read of slot would need. Leases must be enabled.
func (h *holder) IndexFor(slot record.Slot) uint64 {
	return h.pending.Above(0).ForSlot(slot)
}

// PeekHolders returns the servers to which a replica's node has a promise. It never blocks, and reports them as unknown
// if the promises are in use.
func PeekHolders(r *Replica, now time.Time) lease.Holders {
	v := &r.Host.voter
	if !v.mu.TryLock() {
		return lease.Holders{Unknown: true}
	}
	defer v.mu.Unlock()
	return v.of(r.ID).Holders(now)
}

// StallCopy makes it seem that the replica's copy last made progress longer ago than is allowed.
func StallCopy(r *Replica) {
	r.copying.mu.Lock()
	defer r.copying.mu.Unlock()
	r.copying.advanced = r.copying.advanced.Add(-2 * CopyStallTimeout)
}

// MarkFresh makes it seem that the replica had caught up with its leader at the given time.
func MarkFresh(r *Replica, at time.Time) { r.asFollower.markFresh(lease.Instant{Own: at}) }

// CatchesUpAt reports whether the replica counts as having caught up if a poll that was sent at the given time returns
// index. The time must be later than that of any real poll.
func CatchesUpAt(r *Replica, index uint64, asked time.Time) bool {
	followerReadIndex(r, index, lease.Instant{Own: asked}).tryReach()
	fresh := r.asFollower.freshAt.Load()
	return fresh != nil && fresh.Own.Equal(asked)
}

// ProposeInTurn is like [Shard.Propose], for a transaction that holds a turn.
func (s *Shard) ProposeInTurn(ctx context.Context, command record.Command, t Turn) (record.Result, error) {
	p := &Proposal{Command: command}
	s.ProposeAll(ctx, []*Proposal{p}, t)
	return p.Result, p.Err
}
