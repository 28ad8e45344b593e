package operations

import (
	"context"
	"io"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
)

// shards implements prescriptions.Shards for one request.
type shards struct {
	service.Store
	service.Cluster
	env *service.Env
}

// releasesAtOnce lets all transactions of a nominated release run concurrently, so that those in one shard can share a
// log entry.
const releasesAtOnce = prescriptions.MaxNominated

// Each implements prescriptions.Shards.
func (s shards) Each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	return service.Parallel(ctx, n, releasesAtOnce, do)
}

// Now implements prescriptions.Shards.
func (s shards) Now() time.Time { return s.env.Now() }

// Random implements prescriptions.Shards.
func (s shards) Random() io.Reader { return s.env.Random }
