package system

import (
	"cmp"
	"flag"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cluster/shard"
	"vertebra/cmd/vertebra/machine"
)

var (
	rebuildPeople = flag.Int("rebuild-people", 200_000, "patients for BenchmarkIndexRebuild")
	rebuildData   = flag.String("rebuild-data", "", "data directory for BenchmarkIndexRebuild, which fills it if it is missing")
)

// BenchmarkIndexRebuild starts a node that has lost its search index, and waits until it serves every search. It reports
// the elapsed time and the CPU time for each document. With -rebuild-data, several builds can measure the same store.
func BenchmarkIndexRebuild(b *testing.B) {
	dir := cmp.Or(*rebuildData, filepath.Join(b.TempDir(), "data"))
	if _, err := os.Stat(dir); err != nil {
		restoreGenerated(b, dir)
	}
	// The program tunes its heap in the same way.
	machine.AdviseHugePages()
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	var documents float64
	var elapsed, used time.Duration
	for b.Loop() {
		if err := os.RemoveAll(filepath.Join(dir, "index")); err != nil {
			b.Fatal(err)
		}
		config := cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: dir, Logger: slog.New(slog.DiscardHandler)}
		began, before := time.Now(), cpuTime(b)
		n, err := cluster.Start(b.Context(), api.NewNode().ConfigureSearch(config))
		if err != nil {
			b.Fatal(err)
		}
		for !servesEverySearch(n) {
			time.Sleep(10 * time.Millisecond)
		}
		elapsed += time.Since(began)
		used += cpuTime(b) - before
		documents += float64(n.Host().Index.Metrics().Documents)
		if err := n.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(documents/float64(b.N), "documents")
	b.ReportMetric(float64(elapsed.Microseconds())/documents, "µs/document")
	b.ReportMetric(float64(used.Microseconds())/documents, "cpu-µs/document")
}

// restoreGenerated makes the data directory of a node that holds generated patients.
func restoreGenerated(b *testing.B, dir string) {
	work := b.TempDir()
	patients, archive := filepath.Join(work, "patients.ndjson"), filepath.Join(work, "archive")
	for _, args := range [][]string{
		{"generate", "--patients", strconv.Itoa(*rebuildPeople), "--national-density", "--out", patients},
		{"import", patients, "--to", archive, "--replicas", "1"},
		{"backup", "restore", archive, "--data", dir, "--node-id", "n1", "--dc", "dc1"},
	} {
		if out, err := exec.CommandContext(b.Context(), built.Path(b), args...).CombinedOutput(); err != nil {
			b.Fatalf("vertebra %s: %v: %s", args[0], err, out)
		}
	}
}

func servesEverySearch(n *cluster.Node) bool {
	shards := n.Table().Shards()
	isBehind := func(s *shard.Shard) bool { return s.ID != 0 && (s.Local() == nil || !s.Local().IsSearchable()) }
	return len(shards) > 1 && !slices.ContainsFunc(shards, isBehind)
}
