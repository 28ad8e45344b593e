package requests

import (
	"context"
	"sync"

	"vertebra/cluster/shard"
)

// updateAll runs transactions on one shard as a batch, and sets their results. A transaction runs individually instead
// if its subject is busy or it needs a retry.
func updateAll(ctx context.Context, s *shard.Shard, batch []*Txn) {
	ctx, hop := s.StartSpan(ctx, spanUpdate)
	defer hop.End(nil)
	var alone sync.WaitGroup
	defer alone.Wait()
	together := batch[:0]
	local := s.Serving()
	for _, d := range batch {
		if local != nil && d.tryEnter() {
			together = append(together, d)
			continue
		}
		alone.Go(func() { d.res, d.err = d.Run(ctx) })
	}
	if len(together) == 0 {
		return
	}
	attempt(ctx, local, together...)
	for _, d := range together {
		if d.nextStep() == stepFinish {
			d.release()
			continue
		}
		alone.Go(func() {
			defer d.release()
			d.res, d.err = d.retry(ctx)
		})
	}
}
