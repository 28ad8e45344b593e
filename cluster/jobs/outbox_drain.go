package jobs

import (
	"context"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
)

// deliveryPasses limits the passes of [Supervisor.WaitDelivered], since deliveries can emit further events.
const deliveryPasses = 16

// WaitDelivered blocks until every event acknowledged before the call, and every event that results from those, has been
// delivered or queued for retry.
func (a *Supervisor) WaitDelivered(ctx context.Context) error {
	for range deliveryPasses {
		delivered, err := a.drainOutboxes(ctx)
		if err != nil || !delivered {
			return err
		}
	}
	return base.Retry(base.ErrOverloaded, maxOutboxBackoff)
}

// drainOutboxes drains every shard's outbox and reports whether any had work.
func (a *Supervisor) drainOutboxes(ctx context.Context) (delivered bool, err error) {
	if a.config.Outbox == nil {
		return false, nil
	}
	return a.ForEachShard(func(s *shard.Shard) (bool, error) {
		return drainAt(ctx, s, rpc.CallDeliver, nil, func(j *jobs) (bool, error) { return j.drainOutbox(ctx) })
	})
}

// drainOutbox waits until the currently visible events have been delivered or queued.
func (j *jobs) drainOutbox(ctx context.Context) (delivered bool, err error) {
	if _, err := j.Replica.ConfirmLeadership(ctx); err != nil {
		return false, err // the local visible index may be stale
	}
	before, behind := j.outbox.delivered.drained.Load(), j.outbox.behind.Load() > 0
	err = j.outbox.drains.Wait(ctx, j.Replica.Ctx, int64(j.Replica.Visible.Load()), j.outbox.wake)
	return j.outbox.delivered.endDrain() != before || behind, err
}
