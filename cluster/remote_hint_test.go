package cluster_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

var patientHint = &prefetch.Hint{Keys: []record.Key{PatientKey("")}}

// startWithoutReplica starts a cluster with one shard, and returns the node that has no replica of it.
func startWithoutReplica(t testing.TB) *cluster.Node {
	nodes := StartCluster(t, 4, func(c *cluster.Config) {
		c.Shards, c.Voters, c.ReadLeases = 1, 3, true
		none := func(record.Record) (base.BatchTxn, bool) { return base.BatchTxn{}, false }
		c.Backfills = []cluster.Backfill{{Name: "labels", Table: record.Pointers, TxnFor: none}}
	})
	Settle(t, nodes[0])
	n := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Table().ShardByID(1).Local() == nil })]
	Until(t, "the cluster has its version", func() bool { return n.Writes(versions.Newest) })
	return n
}

// storeRecords writes records of the given sizes, as checkRecords expects them.
func storeRecords(t testing.TB, n *cluster.Node, subject record.Subject, tables map[record.Table][]int) {
	var m record.Mutation
	for table, sizes := range tables {
		for i, size := range sizes {
			key := record.Key{Subject: subject, Table: table, Rest: fmt.Sprint(i)}
			m.Writes = append(m.Writes, record.Write{Key: key, Version: 1, Body: bytes.Repeat([]byte{byte(i + 1)}, size)})
		}
	}
	Update(t, n, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) { return m, nil })
}

// A view returns the same records whatever its hint lists, and fetches the others at its own log index.
func TestHintsDoNotChangeReads(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := startWithoutReplica(t)
		tables := map[record.Table][]int{1: {900}, 3: {100, 200, 300}, 10: {500, 20_000, 500}, 20: {300_000, 300_000}}
		storeRecords(t, n, "s", tables)
		views := map[string]*cluster.View{}
		for name, hint := range map[string]*prefetch.Hint{
			"none":        nil,
			"empty":       {},
			"right":       {Keys: []record.Key{{Table: 1, Rest: "0"}}, Tables: []record.Table{2, 3}},
			"wrong":       {Keys: []record.Key{{Table: 1, Rest: "7"}, {Table: 2, Rest: "0"}}, Tables: []record.Table{0, 255}},
			"one of many": {Keys: []record.Key{{Subject: "other", Table: 3, Rest: "1"}}},
			"repeated":    {Keys: []record.Key{{Table: 3, Rest: "1"}}, Tables: []record.Table{3, 1, 3}},
			"large table": {Keys: []record.Key{{Table: 10, Rest: "2"}}, Tables: []record.Table{10}},
			"links":       {Tables: []record.Table{1}, Links: []prefetch.Link{{From: 1, To: 3}, {From: 1, To: 1, Member: "m"}}},
			"selection":   {Keys: []record.Key{{Table: 3, Rest: "1"}}, Selection: &record.Selection{Table: 3}},
			"large keys":  {Keys: []record.Key{{Table: 20, Rest: "0"}, {Table: 20, Rest: "1"}}},
		} {
			view, err := n.View(prefetch.With(t.Context(), hint), "s", base.Freshness{})
			NoError(t, err)
			defer view.Close()
			views[name] = view
		}
		storeRecords(t, n, "s", map[record.Table][]int{2: {100}})
		for name, view := range views {
			checkRecords(t, view, "s", tables)
			if t.Failed() {
				t.Fatalf("the hint was %q", name)
			}
		}
	})
}

// A selection yields its records once and in order, whether they come with the view or in pages.
func TestRemoteSelection(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := startWithoutReplica(t)
		Until(t, "the backfill has finished", func() bool {
			done, _ := n.Backfilled(t.Context(), "labels")
			return done
		})
		for i, size := range []int{10, 300_000, 10, 300_000, 10, 300_000} {
			key := record.Key{Subject: "s", Table: record.Pointers, Rest: fmt.Sprint(i)}
			w := record.Write{Key: key, Version: 1, Body: make([]byte, size)}
			w.Postings = []record.Posting{record.Labelled(key, record.Label(i%2))}
			Update(t, n, "s", record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{w}}, nil
			})
		}
		selection := func(backfill string, label record.Label) *record.Selection {
			return &record.Selection{Table: record.Pointers, Backfill: backfill, Labels: [][]record.Label{{label}}}
		}
		small, large, unfinished := selection("labels", 0), selection("labels", 1), selection("other", 0)
		last := []record.Key{{Table: record.Pointers, Rest: "4"}}
		for i, hint := range []*prefetch.Hint{nil, {Keys: last, Selection: small}, {Selection: large}} {
			view, err := n.View(prefetch.With(t.Context(), hint), "s", base.Freshness{})
			NoError(t, err)
			for s, want := range map[*record.Selection]string{small: "024", large: "135", unfinished: "012345"} {
				got := ""
				for rec, err := range s.Scan(view, "s") {
					NoError(t, err)
					got += rec.Key.Rest
				}
				if got != want {
					t.Errorf("hint %d: got the records %s, want %s", i, got, want)
				}
			}
			view.Close()
		}
	})
}

// BenchmarkRemoteView measures both ends of a linearizable view on a node without a replica.
func BenchmarkRemoteView(b *testing.B) {
	n, patient := startWithoutReplica(b), []record.Key{{Table: record.Demographics, Rest: "0"}}
	for _, prescriptions := range []int{0, 10} {
		subjects := make([]record.Subject, 50)
		for i := range subjects {
			subjects[i] = record.Subject(fmt.Sprint(prescriptions, "/", i))
			storeRecords(b, n, subjects[i], map[record.Table][]int{
				record.Demographics: {2500}, record.Register: {200}, record.Quality: {60}, record.Pointers: {1200, 1200},
				record.Prescriptions:         slices.Repeat([]int{500}, prescriptions),
				record.PrescriptionDocuments: slices.Repeat([]int{8000}, prescriptions),
			})
		}
		for _, c := range []struct {
			name string
			hint *prefetch.Hint
		}{
			{"none", nil},
			{"patient", &prefetch.Hint{Keys: patient}},
			{"pointers", &prefetch.Hint{Keys: patient, Tables: []record.Table{record.Pointers}}},
		} {
			b.Run(fmt.Sprintf("prescriptions=%d/hint=%s", prescriptions, c.name), func(b *testing.B) {
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					view, err := n.View(prefetch.With(b.Context(), c.hint), subjects[i%len(subjects)], base.Freshness{})
					if err != nil {
						b.Fatal(err)
					}
					view.Close()
				}
			})
		}
	}
}
