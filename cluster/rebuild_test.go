package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard/candidates"
	"vertebra/index"
	"vertebra/storage/record"
)

// During an index rebuild, a search that needs the index fails instead of returning partial results. Writes and
// searches by postings continue.
func TestSearchDuringIndexRebuild(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.Shards = 1
		n := StartNode(t, config)
		t.Cleanup(func() { CloseNode(t, n) })
		Populate(t, n, 100)
		r := n.Table().Shards()[1].Local()
		if err := n.Host().Workers.Indexer.Discard(&r.Indexing); err != nil {
			t.Fatal(err)
		}
		Update(t, n, "late", record.RequestID{}, Put("late", "zoe", "leeds"))
		if s, err := n.Status(t.Context()); err != nil || !s.Healthy || len(s.ReplicaBacklogs()) != 1 {
			t.Errorf("before a search has failed: %v\n%s", err, s.Text())
		}
		q, _ := ParseQuery([]byte("200 2 leeds"))
		if found, err := n.Search(t.Context(), q, base.Freshness{}); !errors.Is(err, base.ErrUnavailable) {
			t.Errorf("without the index: %d found, %v", len(found.Matches), err)
		}
		if s, err := n.Status(t.Context()); err != nil || s.Healthy {
			t.Errorf("after a search has failed: %v\n%s", err, s.Text())
		}
		if found, _ := Find(t, n, FieldName, "zoe", 5); len(found) != 1 {
			t.Errorf("%d are found by a posting", len(found))
		}
		n.Host().Workers.Indexer.Resume(&r.Indexing)
		Until(t, "rebuilt", r.IsSearchable)
		if found, _ := Find(t, n, FieldTown, "leeds", 200); len(found) != 101 {
			t.Errorf("finds %d of 101", len(found))
		}
	})
}

// A snapshot has no index queue, and may have entries that are not yet visible. The rebuild must not miss them.
func TestRebuildCoversEntriesThatAreNotYetVisible(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.Shards = 1
		n := StartNode(t, config)
		t.Cleanup(func() { CloseNode(t, n) })
		Populate(t, n, 3)
		Pause(t, 10*time.Second) // so that the entry which stalls is the test's own
		r := n.Table().Shards()[1].Local()
		resume := r.StallApply()
		done := make(chan error, 1)
		go func() {
			_, err := n.Update(t.Context(), "late", record.RequestID{}, Put("late", "zoe", "leeds"))
			done <- err
		}()
		Until(t, "applied", func() bool { return r.State.AppliedIndex() > r.FedIndex() })
		err := errors.Join(n.Host().Workers.Indexer.Discard(&r.Indexing), r.State.DropQueue(r.State.AppliedIndex()))
		n.Host().Workers.Indexer.Resume(&r.Indexing)
		Pause(t, time.Second)
		resume()
		NoError(t, err, <-done)
		Until(t, "rebuilt", r.IsSearchable)
		if found, _ := Find(t, n, FieldTown, "leeds", 10); len(found) != 4 {
			t.Errorf("found %d of 4", len(found))
		}
	})
}

// A broad search falls back to postings while the index is unavailable.
func TestPostingsStandInForTheIndex(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.Shards = 1
		narrowToo(&config)
		n := StartNode(t, config)
		t.Cleanup(func() { CloseNode(t, n) })
		asks := make([]base.BatchTxn, candidates.WideFrom+100)
		for i := range asks {
			subject := record.Subject(fmt.Sprint("s", i))
			asks[i] = base.BatchTxn{Subject: subject, Rule: Put(subject, "smith", fmt.Sprint("town", i))}
		}
		n.UpdateAll(t.Context(), asks)
		r := n.Table().Shards()[1].Local()
		Until(t, "made", func() bool { return r.Jobs.IsReindexed(t.Context()) })
		if err := n.Host().Workers.Indexer.Discard(&r.Indexing); err != nil {
			t.Fatal(err)
		}
		if found, err := n.Search(t.Context(), inTown("smith", "town7"), base.Freshness{}); err != nil || len(found.Matches) != 1 {
			t.Errorf("%d found, %v", len(found.Matches), err)
		}
	})
}

// Records in the recall index are found immediately, after reaching bleve, after a split and a merge without
// reindexing, and after the index is lost.
func TestRecalledRecordsAreFound(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const lot index.Field = 1
		profile := &index.Profile{Number: 2, Name: "lots", Terms: []index.TermSpec{{Field: lot, Kind: index.TermExact}}}
		config := NodeConfig(t.TempDir())
		config.Shards = 1
		config.RecallIndex = cluster.RecallIndexing{Profile: profile, Documents: map[record.Table]func(record.Record) index.Document{
			record.Immunisations: func(r record.Record) index.Document { return index.Document{}.With(lot, string(r.Body)) },
		}}
		n := StartNode(t, config)
		t.Cleanup(func() { CloseNode(t, n) })
		given := map[record.Subject]string{}
		give := func(from, to int, of string) {
			for i := from; i < to; i++ {
				subject := record.Subject(fmt.Sprint("s", i))
				given[subject] = of
				Update(t, n, subject, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
					key := record.Key{Subject: subject, Table: record.Immunisations}
					was, _, err := r.Get(key)
					return record.Mutation{Writes: []record.Write{{Key: key, Version: was.Version + 1, Body: []byte(of)}}}, err
				})
			}
		}
		recalled := func(when string) {
			t.Helper()
			found, err := n.Search(t.Context(), &index.Query{
				Profile: profile, Limit: 100, Certain: true, Any: [][]index.Criterion{{{Fields: []index.Field{lot}, Op: index.Equal, Values: []string{"bad"}}}},
				Check:        func(index.Document) (index.Match, bool) { return index.Match{}, true },
				SubjectCheck: &index.SubjectCheck{Table: uint8(record.Demographics), Match: func(subject string, _ []byte) index.Match { return index.Match{Subject: subject, Score: 1} }},
			}, base.Freshness{})
			want := 0
			for _, of := range given {
				if of == "bad" {
					want++
				}
			}
			if err != nil || len(found.Matches) != want || slices.ContainsFunc(found.Matches, func(m index.Match) bool { return given[record.Subject(m.Subject)] != "bad" }) {
				t.Fatalf("%s: %d found, %v; want %d", when, len(found.Matches), err, want)
			}
		}
		settle := func() {
			if err := n.Host().Workers.Indexer.Sync(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		give(0, 40, "bad")
		recalled("at once")
		settle()
		indexed := n.Host().Index.Metrics().Indexed
		give(0, 5, "good")
		recalled("corrected")
		give(5, 10, "good")
		AwaitSplit(t, n, BeginSplit(t, n, 1))
		recalled("after a split")
		give(10, 15, "good")
		AwaitMerge(t, n, BeginMerge(t, n, 1, 2))
		recalled("after a merge")
		settle()
		recalled("from bleve")
		if again := n.Host().Index.Metrics().Indexed - indexed; again >= 40 {
			t.Errorf("%d documents were indexed for 15 changes", again)
		}
		CloseNode(t, n)
		if err := os.RemoveAll(filepath.Join(config.Dir, "index")); err != nil {
			t.Fatal(err)
		}
		n = StartNode(t, config)
		settle()
		recalled("made anew")
	})
}
