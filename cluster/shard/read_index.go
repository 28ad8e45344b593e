package shard

import (
	"context"
	"time"

	"vertebra/cluster/shard/readtrace"
)

// readIndex is the result of confirming a leader. Once index is visible on the replica, so is every write that was
// acknowledged before the time asked. Every read barrier ends by reaching one, and no other code takes a lease.
type readIndex struct {
	replica *Replica
	index   uint64
	asked   time.Time
	// term is the replica's term if it is the leader, and 0 otherwise.
	term uint64
	// granted means that the leader has granted the follower a lease.
	granted bool
}

// leaderReadIndex returns the read index of a leader whose term a majority has confirmed.
func leaderReadIndex(r *Replica, term uint64, asked time.Time) (readIndex, error) {
	index, leading := leaseGroup{r}.tenure().ReadIndex(term)
	if !leading {
		return readIndex{}, ErrNotLeader
	}
	return readIndex{replica: r, index: index, asked: asked, term: term}, nil
}

// followerReadIndex returns the read index for a confirmed leader's visible index, which it announces to the replica.
func followerReadIndex(r *Replica, visible uint64, asked time.Time, granted bool) readIndex {
	r.Announce(visible)
	return readIndex{replica: r, index: visible, asked: asked, granted: granted}
}

// tryReach reports whether the index is visible. If so, it records that the replica is fresh, and takes the lease.
func (at readIndex) tryReach() bool {
	r := at.replica
	if r.Visible.Load() < at.index {
		return false
	}
	if at.index >= r.asFollower.goal.Load() {
		r.asFollower.markFresh(at.asked)
	}
	if at.bringsLease() {
		r.Lease.take(at.asked, at.term)
	}
	return true
}

// bringsLease reports whether the replica gets a lease when it reaches the index. A leader checks its membership after
// the confirmation, so that a removed server gets none.
func (at readIndex) bringsLease() bool {
	return at.granted || at.term != 0 && at.replica.Lease.wants(at.asked)
}

// reach is like tryReach, but waits for the index.
func (at readIndex) reach(ctx context.Context) error {
	for !at.tryReach() {
		if err := at.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// wait waits for a limited time until the index is visible.
func (at readIndex) wait(ctx context.Context) error {
	r := at.replica
	if at.term == 0 {
		return r.awaitLog(ctx, at.index)
	}
	ctx, cancel := context.WithTimeout(ctx, ConfirmTimeout)
	defer cancel()
	if r.awaitVisible(ctx, at.index, readtrace.Election) != nil {
		return Retry(ErrUnavailable, time.Second)
	}
	return nil
}
