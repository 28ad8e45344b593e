package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/readtrace"
)

// errNoResponse means that the presumed leader did not respond. The request is safe to retry.
var errNoResponse = fmt.Errorf("%w: no response", base.ErrNotLeader)

const (
	// LeaderTimeout is how long a request waits for a leader. It allows for one failed election round and fits within
	// clients' deadlines.
	LeaderTimeout = 4 * time.Second
	// ConfirmTimeout is how long a read waits for a leadership confirmation. It is twice the length of an election.
	// After it, a partitioned node fails the read so that the client can try another node.
	ConfirmTimeout = 2500 * time.Millisecond
	// LeaderPoll is the maximum interval between attempts to find the leader. The interval starts at leaderSoon,
	// because a leadership transfer is quick.
	LeaderPoll = 15 * time.Millisecond
	leaderSoon = time.Millisecond
	// leaderHints is the number of consecutive leader redirects that are followed without a pause.
	leaderHints = 3
)

// AtLeader calls here if this node leads the shard, and otherwise calls there with the presumed leader. It retries on
// ErrNotLeader until LeaderTimeout has passed or ctx is done.
func (s *Shard) AtLeader(ctx context.Context, here func(*Replica) error, there func(leader string) error) error {
	defer beginWait(ctx, nil, readtrace.Unaccounted, "").end(nil)
	var patience <-chan time.Time
	wait, hint, hints, silent := leaderSoon, "", 0, ""
	for attempt := 0; ; attempt++ {
		if s.IsRetired() {
			return base.ErrMoved
		}
		err, leader := base.ErrNotLeader, hint
		if leader == "" {
			leader = s.leaderAt(attempt)
		}
		if leader == silent && !s.Follows(leader) || s.avoids(leader) {
			leader = "" // avoid a second timeout while a new leader is being elected
		}
		if r := s.LocalLeader(); r != nil {
			err, leader = here(r), ""
		} else if leader != "" && leader != s.Host.Server {
			err = there(leader)
		}
		if err == nil {
			s.noteLeader()
		}
		if err == nil && attempt > 0 {
			s.SetLeaderHint(leader)
		}
		if errors.Is(err, errNoResponse) {
			silent = leader
		}
		if !errors.Is(err, base.ErrNotLeader) {
			return err
		}
		if hint = s.hint(leader); hint != "" && hints < leaderHints {
			hints++
			continue // follow the redirect
		}
		hint, hints = "", 0
		if patience == nil { // created lazily, as a timer would dominate the cost of a read
			patience = s.Host.Clock.Base.After(LeaderTimeout)
		}
		if !s.Host.Pause(ctx, readtrace.Election, wait, patience) {
			return base.Retry(base.ErrUnavailable, time.Second)
		}
		wait = min(wait+wait/2, LeaderPoll)
	}
}

// Pause waits for d before a retry. It returns false if ctx ends or timeout fires first. timeout may be nil.
func (h *Host) Pause(ctx context.Context, cause readtrace.Cause, d time.Duration, timeout <-chan time.Time) bool {
	defer beginWait(ctx, nil, cause, "").end(nil)
	select {
	case <-h.Clock.Base.After(d):
		return true
	case <-timeout:
	case <-ctx.Done():
	}
	return false
}

// hint returns the leader named by the last redirect, unless it is this node or the server just tried.
func (s *Shard) hint(asked string) string {
	leader := s.leaderHint.Load()
	if asked == "" || leader == nil || *leader == asked || *leader == s.Host.Server {
		return ""
	}
	return *leader
}

// Ready returns nil once the shard has a confirmed leader and the local replica has caught up with it. A replica that
// is still receiving a snapshot need not catch up.
func (s *Shard) Ready(ctx context.Context) error {
	r := s.Local()
	if r == nil || r.Group() == nil || r.LacksState() {
		return s.AtLeader(ctx,
			func(r *Replica) error { return r.ReadBarrier(ctx) },
			func(leader string) error {
				_, err := s.FetchReadIndex(ctx, leader)
				return err
			})
	}
	return r.NoReplicaIfClosed(r.ReadBarrier(ctx))
}
