package system

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// Data of 0.1 lacks every backfill but "merges", and about half of those read all patients. Those that wait for the
// new cluster version share a second scan if the first has begun before the version rises.
func TestOldestDataHasItsPatientsScannedOnce(t *testing.T) {
	t.Parallel()
	dir, rec := unpackRecording(t, "testdata/released/format-1.zip")
	var log cmdtest.LockedBuffer
	startSandboxAt(t, filepath.Join(dir, "data"), time.Until(rec.Time), func(deps *node.Deps) {
		deps.Log = slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	testenv.Eventually(t, "the backfills end", func() bool {
		return strings.Contains(log.String(), "backfills are complete")
	})

	backfills := api.NewNode().Configure(cluster.Config{}).Backfills
	inFirstScan := map[string]bool{}
	for _, b := range backfills {
		inFirstScan[b.Name] = b.Table == record.Demographics && b.Since == 0
	}
	scans, completed, patients := map[int64]int{}, map[int64]int{}, int64(0)
	for line := range strings.Lines(log.String()) {
		entry := gjson.Parse(line)
		shard := entry.Get("shard").Int()
		switch entry.Get("msg").Str {
		case "a shard is backfilled":
			completed[shard]++
			if name := entry.Get("backfill").Str; inFirstScan[name] && scans[shard] != 1 {
				t.Errorf("shard %d: the backfill %s needed %d scans of the patients", shard, name, scans[shard])
			}
		case "scanned a table for backfills":
			if record.Table(entry.Get("table").Int()) == record.Demographics {
				scans[shard]++
				patients += entry.Get("records").Int()
			}
		}
	}
	if patients == 0 {
		t.Error("no patient was scanned")
	}
	lacking := len(backfills) - 1
	for shard := range scans {
		if scans[shard] > 2 || completed[shard] != lacking {
			t.Errorf("shard %d: %d scans of the patients, and %d of %d backfills",
				shard, scans[shard], completed[shard], lacking)
		}
	}
}
