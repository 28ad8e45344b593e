package edge

import (
	"context"
	"time"

	"vertebra/api/framework/mirror"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// mirrored implements service.Env.Mirrored. A node updates its mirrors before it makes a write visible, so they are at
// least as new as a local view. A remote view means that this node's replica, and so its mirrors, are far behind.
func (e *Edge) mirrored(ctx context.Context, age time.Duration, fn func(record.Reader, mirror.Set) error) error {
	const subject = record.Subject(record.ControlPrefix + "mirrors")
	recent := cluster.Freshness{Level: cluster.Bounded, MaxAge: age, Local: true}
	return backend.WithView(ctx, e.cluster, subject, recent, func(v backend.View) error {
		if !v.Covers(subject) {
			return cluster.ErrUnavailable
		}
		mirrors, err := e.mirrors(ctx)
		if err != nil {
			return err
		}
		return fn(v, mirrors)
	})
}
