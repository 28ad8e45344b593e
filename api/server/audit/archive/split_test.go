package archive_test

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"vertebra/api/adapter"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// Patients on both sides of a split see each earlier and later access exactly once.
func TestAccessesAreFoundAcrossASplit(t *testing.T) {
	node, err := cluster.Start(t.Context(), cluster.Config{
		NodeID: "n1", Dir: t.TempDir(), Shards: 1, CacheBytes: 8 << 20,
		Queries: map[string]index.QueryMaker{audit.QueryBlocks: audit.DecodeBlockSearch},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	until := func(done func() bool) {
		t.Helper()
		testenv.Eventually(t, "the node makes progress", done)
	}
	over, log := adapter.Node{Node: node}, apitest.OpenLog(t, apitest.Files{}, filepath.Join(t.TempDir(), "audit"))
	shipper := &archive.Shipper{Cluster: over, Log: log, Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}
	people := make([]record.Subject, 8)
	access := func() {
		for i := range people {
			people[i] = record.Subject(fmt.Sprint("900000000", i))
			entry := apitest.AccessAt(time.Now())
			entry.Subjects = people[i : i+1]
			if err := log.Append(entry); err != nil {
				t.Fatal(err)
			}
		}
		until(func() bool { _, err := shipper.Round(t.Context()); return err == nil })
	}
	access()
	until(func() bool { _, err := node.SplitShard(t.Context(), 1); return err == nil })
	until(func() bool { return len(node.Table().Shards()) == 3 && node.Ready(t.Context()) == nil })
	access()
	halves := map[base.ShardID]bool{}
	for i, person := range people {
		halves[node.Shard(person)] = true
		found, asked := 0, audit.Query{From: time.Now().Add(-time.Hour), To: time.Now()}
		_, err := (&archive.Archive{Cluster: over}).Newest(t.Context(), asked, people[i:i+1], func(*audit.Record) bool { found++; return true })
		if found != 2 || err != nil {
			t.Errorf("person %d of shard %d is told of %d accesses: %v", i, node.Shard(person), found, err)
		}
	}
	if len(halves) != 2 {
		t.Error("all people are in one half")
	}
}
