package operations

import (
	"context"
	"io"
	"slices"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
	"vertebra/index"
	"vertebra/storage/record"
)

// shards is the cluster as the rules see it for one call.
type shards struct {
	env   *service.Env
	steps service.Store
}

var _ prescriptions.Shards = shards{}

// View implements prescriptions.Shards.
func (s shards) View(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
	return s.steps.View(ctx, subject, look)
}

// Decide implements prescriptions.Shards.
func (s shards) Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error) {
	return s.steps.OldDecide(ctx, subject, request, rule)
}

// Together implements prescriptions.Shards.
func (s shards) Together(a, b record.Subject) bool { return s.env.Cluster.SameShard(a, b) }

// Unchanged implements prescriptions.Shards.
func (s shards) Unchanged(err error) bool { return s.env.Cluster.IsRetryable(err) }

// Search implements prescriptions.Shards.
func (s shards) Search(ctx context.Context, q *index.Query) (of []string, more bool, err error) {
	found, err := s.env.Store.Search(ctx, q)
	if err != nil {
		return nil, false, err
	}
	for _, match := range found.Matches {
		of = append(of, match.Of)
	}
	slices.Sort(of)
	return of, found.TooMany, nil
}

// releasesAtOnce bounds the decisions of one call that are on their way together: all of a
// nominated release, since those of one shard share an entry of its log.
const releasesAtOnce = prescriptions.MaxNominated

// Each implements prescriptions.Shards.
func (s shards) Each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	return service.Parallel(ctx, n, releasesAtOnce, do)
}

// Wait implements prescriptions.Shards.
func (s shards) Wait(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	return service.Pause(ctx, d)
}

// Now implements prescriptions.Shards.
func (s shards) Now() time.Time { return s.env.Now() }

// Random implements prescriptions.Shards.
func (s shards) Random() io.Reader { return s.env.Random }
