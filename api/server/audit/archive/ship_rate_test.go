package archive_test

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cluster/base"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// plannedShards has the 96 shards of docs/operations/capacity.md.
type plannedShards struct{ *apitest.Cluster }

func (plannedShards) ShardCounts() (first, now int) { return 96, 96 }

func (plannedShards) FirstShard(s record.Subject) base.ShardID {
	return base.ShardID(int(s.Slot())*96/record.Slots + 1)
}

// In simulated time, work takes no time, as on a machine with cores to spare. A write takes 93 ms, as from dc3 in
// docs/benchmarks.md.
func TestShippingKeepsUpWithALargeNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const seconds, perSecond = 10, 20_000
		log := apitest.OpenLog(t, apitest.Files{}, filepath.Join(t.TempDir(), "audit"))
		shards, shipped := countingShards()
		shards.Before = func(ctx context.Context, method string) error {
			if method == "Decide" {
				pacing.Sleep(ctx, 93*time.Millisecond)
			}
			return nil
		}
		shipper := &archive.Shipper{
			Cluster: plannedShards{shards}, Log: log, Keep: time.Hour, KeepLocal: time.Hour,
			Logger: slog.New(slog.DiscardHandler),
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { shipper.Run(ctx) })
		defer running.Wait()
		defer stop()
		entries := make([]audit.Entry, perSecond/4)
		for step := range 4 * seconds {
			for i := range entries {
				entries[i] = apitest.AccessAt(time.Now())
				entries[i].Subjects = []record.Subject{record.Subject(fmt.Sprintf("999%07d", step*len(entries)+i))}
			}
			if err := log.Append(entries...); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second / 4)
		}
		behind := seconds - float64(shipped.Load())/float64(perSecond)
		t.Logf("%d entries a second: %d are copied, and the last %.0f s of %d are on this node only",
			perSecond, shipped.Load()/seconds, behind, seconds)
		if behind > 2 {
			t.Error("want at most 2 s")
		}
	})
}
