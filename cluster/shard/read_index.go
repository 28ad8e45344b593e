package shard

import (
	"context"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/readtrace"
)

// readIndex is the result of confirming a leader. Once index is visible on the replica, so is every write that was
// acknowledged before the time asked. Every read barrier ends by reaching one.
type readIndex struct {
	replica *Replica
	index   uint64
	asked   lease.Instant
	// term is the replica's term if it is the leader, and 0 otherwise.
	term uint64
}

// leaderReadIndex returns the read index of a leader whose term a majority has confirmed.
func leaderReadIndex(r *Replica, term uint64, asked lease.Instant) (readIndex, error) {
	index, leading := tenureOf(r).ReadIndex(term)
	if !leading {
		return readIndex{}, base.ErrNotLeader
	}
	return readIndex{replica: r, index: index, asked: asked, term: term}, nil
}

// followerReadIndex returns the read index for a confirmed leader's visible index, which it announces to the replica.
func followerReadIndex(r *Replica, visible uint64, asked lease.Instant) readIndex {
	r.Announce(visible)
	return readIndex{replica: r, index: visible, asked: asked}
}

// reportedReadIndex returns the read index for a confirmed leader's report. The replica waits for the released entries
// too, but only a later announcement lets it show them, because another holder may still lack them.
func reportedReadIndex(r *Replica, report VisibleReport, asked lease.Instant) readIndex {
	at := followerReadIndex(r, report.Visible, asked)
	at.index = max(at.index, report.Released)
	return at
}

// tryReach reports whether the index is visible. If so, it records that the replica is fresh.
func (at readIndex) tryReach() bool {
	r := at.replica
	if r.Visible.Load() < at.index {
		return false
	}
	if at.index >= r.asFollower.goal.Load() {
		r.asFollower.markFresh(at.asked)
	}
	r.Lease.request(at.asked.Own)
	return true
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
		return r.AwaitLog(ctx, at.index)
	}
	return r.awaitAsLeader(ctx, at.index)
}

// awaitAsLeader waits for a limited time until a leader shows its marker or an entry that it has released.
func (r *Replica) awaitAsLeader(ctx context.Context, index uint64) error {
	visible := r.Visible.Load()
	if visible >= index {
		return nil
	}
	cause := readtrace.Election
	if tenureOf(r).ShowsMarker(visible) {
		cause = readtrace.Conflict
	}
	ctx, cancel := context.WithTimeout(ctx, ConfirmTimeout)
	defer cancel()
	if r.awaitVisible(ctx, index, cause) != nil {
		return base.Retry(base.ErrUnavailable, time.Second)
	}
	return nil
}
