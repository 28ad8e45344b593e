package jobs

import (
	"context"

	"vertebra/cluster/shard"
)

// deliveryPasses limits the passes of [All.Delivered], since deliveries can emit further events.
const deliveryPasses = 16

// Delivered blocks until every event acknowledged before the call, and every event that results from those, has been
// delivered or queued for retry.
func (a *All) Delivered(ctx context.Context) error {
	for range deliveryPasses {
		delivered, err := a.drainOutboxes(ctx)
		if err != nil || !delivered {
			return err
		}
	}
	return shard.Retry(shard.ErrOverloaded, outboxMost)
}

// drainOutboxes drains every shard's outbox and reports whether any had work.
func (a *All) drainOutboxes(ctx context.Context) (delivered bool, err error) {
	if a.config.Outbox == nil {
		return false, nil
	}
	return a.AtEach(func(s *shard.Shard) (bool, error) {
		return drainAt(ctx, s, shard.CallDeliver, nil, func(j *jobs) (bool, error) { return j.drainOutbox(ctx) })
	})
}

// drainOutbox waits until the currently visible events have been delivered or queued.
func (j *jobs) drainOutbox(ctx context.Context) (delivered bool, err error) {
	if _, err := j.ProveHere(ctx); err != nil {
		return false, err // the local visible index may be stale
	}
	before, behind := j.outbox.delivered.Load(), j.outbox.behind.Load() > 0
	err = j.outbox.drains.Wait(ctx, j.Ctx, int64(j.Visible.Load()), j.outbox.wake)
	return behind || j.outbox.delivered.Load() != before, err
}
