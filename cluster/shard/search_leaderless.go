package shard

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/storage/record"
)

// suspectAfter is how long a search must have waited before its failure suggests that a shard has no leader.
const suspectAfter = LeaderTimeout / 2

// leaderProbe finds out whether a shard has a leader, so that searches need not each wait for one.
//
// A search that fails after a long wait starts a probe of each of its shards. The probe repeats a linearizable read
// until one succeeds, which for a healthy shard is the first. Once the search and the probe have together failed for
// LeaderTimeout, the shard counts as leaderless. A shard has at most one probe.
type leaderProbe struct {
	leaderless atomic.Bool
	// decided is closed when the shard first counts as leaderless, or the probe ends.
	decided chan struct{}
}

// probeLeaders returns the probes of a query's shards, and starts those that are not running. since is when the failed
// search began.
func (t *Table) probeLeaders(q *index.Query, since time.Time) (probes []*leaderProbe) {
	for _, s := range t.routes.Load().shardsOf(q) {
		p := &leaderProbe{decided: make(chan struct{})}
		if !s.probe.CompareAndSwap(nil, p) {
			p = s.probe.Load()
		} else if !t.Host.Background.Run(func() { p.run(s, since) }) {
			close(p.decided) // the node is closed
		}
		if p != nil {
			probes = append(probes, p)
		}
	}
	return probes
}

// run probes s until it serves a read, is absorbed, or the node closes.
func (p *leaderProbe) run(s *Shard, since time.Time) {
	decide := sync.OnceFunc(func() { close(p.decided) })
	defer decide()
	defer s.probe.Store(nil)
	defer p.leaderless.Store(false)
	ctx, clock := s.Host.Background.Ctx, s.Host.Clock.Base
	for s.isUnavailable(ctx) {
		if clock.Now().Sub(since) >= LeaderTimeout {
			p.leaderless.Store(true)
			decide()
		}
		if !pacing.SleepOn(ctx, clock, LeaderPoll) {
			return
		}
	}
}

// isUnavailable reports whether a linearizable read of the shard fails for want of a leader. Like a search, the read
// may go through any replica, so a broken link to the leader alone does not fail it.
func (s *Shard) isUnavailable(ctx context.Context) bool {
	claim := s.Claim()
	if claim == (Claim{}) {
		return false
	}
	var subject record.Subject
	for n := 0; subject == "" || subject.Slot() < claim.Low || subject.Slot() > claim.High; n++ {
		subject = record.Subject("probe/" + strconv.Itoa(n))
	}
	ctx, cancel := context.WithTimeout(ctx, ConfirmTimeout)
	defer cancel()
	view, err := s.table.View(ctx, subject, Freshness{})
	if err == nil {
		view.Close()
	}
	return errors.Is(err, ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

// anyLeaderless waits until the probes have decided, and reports whether one found its shard leaderless.
func anyLeaderless(ctx context.Context, probes []*leaderProbe) bool {
	defer background.Waiting(ctx).Done()
	defer readtrace.Begin(ctx, readtrace.Election).End()
	for _, p := range probes {
		select {
		case <-p.decided:
		case <-ctx.Done():
			return false
		}
	}
	return slices.ContainsFunc(probes, func(p *leaderProbe) bool { return p.leaderless.Load() })
}

// noteLeader records that a leader has served a request. The probe may still be waiting for a node that is down.
func (s *Shard) noteLeader() {
	if p := s.probe.Load(); p != nil {
		p.leaderless.Store(false)
	}
}

// isLeaderless reports whether the shard counts as leaderless, and its local replica has not heard of a leader since.
func (s *Shard) isLeaderless() bool {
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
