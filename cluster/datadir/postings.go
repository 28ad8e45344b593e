package datadir

import (
	"context"
	"time"

	"vertebra/cluster/background"
	"vertebra/consensus/pacing"
)

// A node checks every repairEvery whether its directory of postings is complete, and waits repairRetry after a failure.
const repairEvery, repairRetry = time.Second, time.Minute

// postingsLoop keeps the store's directory of postings complete.
func (d *Dir) postingsLoop(ctx context.Context) {
	for wait := repairEvery; pacing.SleepOn(ctx, d.host.Clock.Base, wait); {
		wait = repairEvery
		err := d.host.Store.EnableDirectory()
		if err == nil {
			worker := d.host.Workers.Scheduler.Worker(background.Index)
			long := false
			err = d.host.Store.RepairDirectory(func() error { long = true; return worker.Pace(ctx) })
			if err == nil && long { // a crash would otherwise repeat the repair
				err = d.host.Store.StartFlush()
			}
		}
		if err != nil && ctx.Err() == nil {
			d.host.Log.Error("cannot update the directory of postings; searches visit every shard meanwhile", "error", err)
			wait = repairRetry
		}
	}
}
