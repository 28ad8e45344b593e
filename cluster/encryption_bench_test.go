package cluster_test

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// BenchmarkEncryption compares an encrypted and an unencrypted node on uncached reads, bleve searches, writes, and the
// disk space for 5,000 patients. They are measured alternately, so that background load affects both alike, and the
// result is the median CPU time per operation.
func BenchmarkEncryption(b *testing.B) {
	const people = 5000
	subject := func(i int) record.Subject { return record.Subject(fmt.Sprint("s", i%people)) }
	nodes, costs, at := map[string]*cluster.Node{}, map[string][]float64{}, 0
	for _, how := range []string{"clear", "encrypted"} {
		config := NodeConfig(b.TempDir())
		config.CacheBytes, config.MemTableBytes = 1<<20, 64<<20
		if how == "encrypted" {
			config.Keys = OpenKeyring(b, &KeySource{Versions: []int{1}})
		}
		n := StartNode(b, config)
		defer CloseNode(b, n)
		for i := range people {
			Update(b, n, subject(i), record.RequestID{}, Put(subject(i), fmt.Sprint("name", i), fmt.Sprint("town", i)))
		}
		if err := errors.Join(n.Host().Store.RollLogs(), n.Host().Workers.Indexer.Sync(b.Context())); err != nil {
			b.Fatal(err)
		}
		nodes[how], costs[how+"-disk-B/person"] = n, []float64{float64(bytesOf(b, config.Dir)) / people}
	}
	turn := func(what string, times int, do func(i int)) {
		before := cluster.ProcessorTime()
		for range times {
			at += 7919
			do(at)
		}
		costs[what] = append(costs[what], float64((cluster.ProcessorTime()-before).Nanoseconds())/1000/float64(times))
	}
	for b.Loop() {
		for how, n := range nodes {
			turn(how+"-CPU-µs/read", 2000, func(i int) { Get(b, n, subject(i), base.Freshness{}) })
			turn(how+"-CPU-µs/search", 500, func(i int) {
				if of, _ := Find(b, n, FieldTown, fmt.Sprint("town", i%people), 5); len(of) != 1 {
					b.Fatal(of)
				}
			})
			turn(how+"-CPU-µs/write", 100, func(i int) {
				Update(b, n, subject(i), record.RequestID{}, Put(subject(i), fmt.Sprint("name", i), fmt.Sprint("town", i%people)))
			})
		}
	}
	for what, all := range costs {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], what)
	}
}

func bytesOf(b *testing.B, dir string) (sum int64) {
	b.Helper()
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil {
			sum += info.Size()
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return sum
}
