package datadir

import (
	"context"
	"time"

	"vertebra/cluster/background"
	"vertebra/storage"
)

// storePacing returns the functions through which the store draws on the node's scheduler. Once ctx ends, compactions
// finish at full speed.
func storePacing(ctx context.Context, s *background.Scheduler) *storage.Pacing {
	return &storage.Pacing{
		Flushed: func(worked time.Duration) { s.Charge(background.Flush, worked) },
		Compacted: func(worked time.Duration, urgent bool) {
			if !urgent {
				_ = s.Spend(ctx, background.Compaction, worked)
				return
			}
			// An urgent compaction counts as a request, so that background work on every node keeps to its share. On
			// an idle cluster, a load would otherwise take the cores from it until the store stalls all writes.
			s.NoteRequest()
			s.Charge(background.Compaction, worked)
		},
	}
}
