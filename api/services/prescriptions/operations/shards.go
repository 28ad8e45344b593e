package operations

import (
	"context"
	"io"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
)

// shards is the cluster as the rules see it for one call.
type shards struct {
	service.Store
	service.Cluster
	env *service.Env
}

// releasesAtOnce bounds the decisions of one call that are on their way together: all of a
// nominated release, since those of one shard share an entry of its log.
const releasesAtOnce = prescriptions.MaxNominated

// Each implements prescriptions.Shards.
func (s shards) Each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	return service.Parallel(ctx, n, releasesAtOnce, do)
}

// Now implements prescriptions.Shards.
func (s shards) Now() time.Time { return s.env.Now() }

// Random implements prescriptions.Shards.
func (s shards) Random() io.Reader { return s.env.Random }
