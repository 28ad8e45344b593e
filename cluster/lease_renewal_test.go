package cluster_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// Each batch takes more than half of a lease to apply. If a renewal waited for the previous one to be applied, the lease
// would lapse every time.
func TestLeaseOutlastsABacklogOfApplies(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		f := startFarReader(t, 3)
		r := f.nodes[1].Table().ShardByID(f.nodes[1].Shard("ann")).Local()
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		writer.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				Update(t, f.nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "town"+strconv.Itoa(i)))
			}
		})
		lapses := 0
		for range 30 {
			resume := r.StallApply()
			Pause(t, 190*time.Millisecond)
			if !r.Lease.ValidAt(time.Now()) {
				lapses++
			}
			resume()
			Pause(t, time.Millisecond)
		}
		if lapses > 0 {
			t.Errorf("the lease lapsed during %d of 30 batches", lapses)
		}
	})
}
