package requests

import (
	"context"
	"errors"
	"strconv"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage/record"
)

// suspectAfter is how long a search must have waited before its failure suggests that a shard has no leader.
const suspectAfter = shard.LeaderTimeout / 2

// probeLeaders returns the probes of a query's shards, and starts those that are not running. since is when the failed
// search began.
func (rt *Router) probeLeaders(q *index.Query, since time.Time) (probes []*shard.LeaderProbe) {
	for _, s := range shardsOf(rt.Routes(), q) {
		p := s.ProbeLeader(since, func(ctx context.Context) bool { return rt.isUnavailable(ctx, s) })
		if p != nil {
			probes = append(probes, p)
		}
	}
	return probes
}

// isUnavailable reports whether a linearizable read of the shard fails for want of a leader. Like a search, the read
// may go through any replica, so a broken link to the leader alone does not fail it.
func (rt *Router) isUnavailable(ctx context.Context, s *shard.Shard) bool {
	claim := s.Claim()
	if claim == (shard.Claim{}) {
		return false
	}
	var subject record.Subject
	for n := 0; subject == "" || subject.Slot() < claim.Low || subject.Slot() > claim.High; n++ {
		subject = record.Subject("probe/" + strconv.Itoa(n))
	}
	return rt.cannotRead(ctx, subject)
}

// cannotRead is like isUnavailable for the shard of a subject.
func (rt *Router) cannotRead(ctx context.Context, subject record.Subject) bool {
	ctx, cancel := context.WithTimeout(ctx, shard.ConfirmTimeout)
	defer cancel()
	view, err := rt.View(ctx, subject, base.Freshness{})
	if err == nil {
		view.Close()
	}
	return errors.Is(err, base.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}
