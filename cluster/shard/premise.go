package shard

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/lease"
)

// A node that cannot rule out a pause of its machine does not know how old its replica of the control group is. A leader
// that commits a proposal in an unbroken term cannot have been paused for long, or it would have been replaced. So it can
// vouch for a [base.Premise] by its own clocks.

const (
	// sampleSpacing is the least time between two samples of the control group. The older one decides, so that a replica
	// which is only a poll behind passes.
	sampleSpacing = 400 * time.Millisecond
	// sampleLife is how long a sample may be used. With a pause that costs no leadership, it makes up [base.PauseMemory].
	sampleLife = 1400 * time.Millisecond
)

// controlSample states that every write to the control group that was acknowledged before a time is visible at an index.
type controlSample struct {
	at    time.Time
	index uint64
}

// controlSamples holds a leader's samples of the control group from its present term. The zero value is ready to use,
// and it is safe for concurrent use.
type controlSamples struct {
	mu sync.Mutex
	// since is when the term was first noted.
	term         uint64
	since        time.Time
	older, newer controlSample
}

// note records the latest sample, unless it dates from before the term.
func (c *controlSamples) note(term uint64, now time.Time, latest controlSample) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term != c.term {
		c.term, c.since = term, now
		c.older, c.newer = controlSample{}, controlSample{}
	}
	if latest.at.Before(c.since) || latest.at.Sub(c.newer.at) < sampleSpacing {
		return
	}
	c.older, c.newer = c.newer, latest
}

// showRecent reports whether an index of the control group has every write that is older than sampleLife.
func (c *controlSamples) showRecent(term uint64, now time.Time, index uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	shows := func(s controlSample) bool { return now.Sub(s.at) <= sampleLife && index >= s.index }
	return term == c.term && (shows(c.older) || shows(c.newer))
}

// SampleControl lets the leaders on this node vouch for premises. It must be called once in [RefreshInterval].
func (t *Table) SampleControl() {
	control := t.ShardByID(0).Running()
	if control == nil {
		return
	}
	fresh := control.asFollower.freshAt.Load()
	if fresh == nil {
		return
	}
	latest := controlSample{at: fresh.Own, index: control.Visible.Load()}
	now := t.Host.Clock.Base.Now()
	for _, s := range t.Shards() {
		if r := s.LocalLeader(); r != nil {
			r.AsLeader.control.note(r.Group().Term(), now, latest)
		}
	}
}

// vouchesFor reports whether this leader knows an index of the control group to be recent, if it can still commit.
func (r *Replica) vouchesFor(index uint64) bool {
	g := &r.Host.pauses
	if r.Group().Leadership.IsSoleVoter() || g.timing == lease.SameKernel && g.covers(r) {
		return false // a pause would stop the whole shard, and replace no leader
	}
	return r.AsLeader.control.showRecent(r.Group().Term(), r.Clock.Base.Now(), index)
}

// proposeOnPremise is like proposeAll, but lets nothing be applied unless the premise holds.
func (s *Shard) proposeOnPremise(ctx context.Context, all []*Proposal, t Turn, premise base.Premise) {
	index := premise.Index()
	if index == 0 {
		premise.NoteProposal()
		s.proposeAll(ctx, all, t, 0)
		return
	}
	s.proposeAll(ctx, slices.Clone(all), t, index)
	count := len(all)
	rejected := slices.DeleteFunc(all, func(p *Proposal) bool { return !errors.Is(p.Err, base.ErrUnknownPremise) })
	if len(rejected) < count {
		premise.NoteProposal()
	}
	if len(rejected) == 0 {
		return
	}
	if err := premise.Confirm(ctx); err != nil {
		failAll(rejected, err)
		return
	}
	premise.NoteProposal()
	s.proposeAll(ctx, rejected, Turn{}, 0)
}
