package shard

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/pacing"
)

// LeaderProbe finds out whether a shard has a leader, so that searches need not each wait for one.
//
// A search that fails after a long wait starts a probe of each of its shards. The probe repeats a linearizable read
// until one succeeds, which for a healthy shard is the first. Once the search and the probe have together failed for
// LeaderTimeout, the shard counts as leaderless. A shard has at most one probe.
type LeaderProbe struct {
	leaderless atomic.Bool
	// decided is closed when the shard first counts as leaderless, or the probe ends.
	decided chan struct{}
}

// ProbeLeader returns the shard's probe, or nil if that has just ended. If none is running, it starts one that repeats
// isUnavailable. since is when the failed search began.
func (s *Shard) ProbeLeader(since time.Time, isUnavailable func(context.Context) bool) *LeaderProbe {
	p := &LeaderProbe{decided: make(chan struct{})}
	if !s.probe.CompareAndSwap(nil, p) {
		return s.probe.Load()
	}
	if !s.Host.Background.Run(func() { p.run(s, since, isUnavailable) }) {
		close(p.decided) // the node is closed
	}
	return p
}

// run probes s until it serves a read, is absorbed, or the node closes.
func (p *LeaderProbe) run(s *Shard, since time.Time, isUnavailable func(context.Context) bool) {
	decide := sync.OnceFunc(func() { close(p.decided) })
	defer decide()
	defer s.probe.Store(nil)
	defer p.leaderless.Store(false)
	ctx, clock := s.Host.Background.Ctx, s.Host.Clock.Base
	for isUnavailable(ctx) {
		if clock.Now().Sub(since) >= LeaderTimeout {
			p.leaderless.Store(true)
			decide()
		}
		if !pacing.SleepOn(ctx, clock, LeaderPoll) {
			return
		}
	}
}

// AnyLeaderless waits until the probes have decided, and reports whether one found its shard leaderless.
func AnyLeaderless(ctx context.Context, probes []*LeaderProbe) bool {
	defer background.Waiting(ctx).Done()
	defer readtrace.Begin(ctx, readtrace.Election).End()
	for _, p := range probes {
		select {
		case <-p.decided:
		case <-ctx.Done():
			return false
		}
	}
	return slices.ContainsFunc(probes, func(p *LeaderProbe) bool { return p.leaderless.Load() })
}

// noteLeader records that a leader has served a request. The probe may still be waiting for a node that is down.
func (s *Shard) noteLeader() {
	if p := s.probe.Load(); p != nil {
		p.leaderless.Store(false)
	}
}

// IsLeaderless reports whether the shard counts as leaderless, and its local replica has not heard of a leader since.
func (s *Shard) IsLeaderless() bool {
	if p := s.probe.Load(); p == nil || !p.leaderless.Load() {
		return false
	}
	r := s.Local()
	if r == nil || r.Group() == nil || r.IsStuck() {
		return true
	}
	leader, _ := r.Group().Leader()
	return leader == ""
}
