package requests

import (
	"context"
	"errors"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// ViewUnlessLeaderless is like [Router.View], but accepts the local replica at any age if no replica can satisfy f.
// The first such failure starts a probe of the shard, so that later calls need not wait.
func (rt *Router) ViewUnlessLeaderless(ctx context.Context, subject record.Subject, f base.Freshness) (*View, error) {
	s := rt.Routes().ShardOf(subject)
	if !s.IsLeaderless() {
		began := rt.Host.Clock.Base.Now()
		view, err := rt.View(ctx, subject, f)
		if !errors.Is(err, base.ErrUnavailable) || ctx.Err() != nil {
			return view, err
		}
		s.ProbeLeader(began, func(ctx context.Context) bool { return rt.cannotRead(ctx, subject) })
	}
	return rt.View(ctx, subject, base.Freshness{Level: base.Positioned})
}
