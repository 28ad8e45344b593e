package edge

import (
	"context"
	"maps"
	"slices"
	"time"

	"vertebra/api/framework/mirror"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// mirrored implements service.Env.Mirrored. A node updates its mirrors before it makes a write visible, so they are at
// least as new as a local view.
func (e *Edge) mirrored(ctx context.Context, age time.Duration, fn func(record.Reader, mirror.Set) error) error {
	const subject = record.Subject(record.ControlPrefix + "mirrors")
	earlier, err := e.mirrors(ctx)
	if err != nil {
		return err
	}
	recent := base.Recent(age)
	recent.Tables = slices.Collect(maps.Keys(earlier))
	return backend.WithView(ctx, e.cluster, subject, recent, func(v backend.View) error {
		mirrors, err := e.mirrors(ctx) // a reload may have replaced them
		if err != nil {
			return err
		}
		return fn(v, mirrors)
	})
}
