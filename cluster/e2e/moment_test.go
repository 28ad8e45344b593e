package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/storage/record"
)

// readAllAt returns all records at a point in time, as read through n.
func readAllAt(t *testing.T, n *cluster.Node, m record.Moment) (map[record.Subject]string, error) {
	t.Helper()
	all := map[record.Subject]string{}
	for at := (record.Cursor{}); !at.Done(); {
		var err error
		at, err = n.Walk(t.Context(), m, at, []record.Table{record.Demographics}, func(subject record.Subject, r record.Reader) error {
			rec, found, err := r.Get(PatientKey(subject))
			if _, twice := all[subject]; twice {
				t.Errorf("%s is visited twice", string(subject))
			}
			if found {
				all[subject] = string(rec.Body)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// A point in time reads the same during updates and a split, on nodes with and without replicas.
func TestPointInTimeIsStable(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 4, func(c *cluster.Config) { c.Shards = 2 })
		write := func(from, to int, town string) map[record.Subject]string {
			wrote, asks := map[record.Subject]string{}, []base.BatchTxn{}
			for i := from; i < to; i++ {
				subject := record.Subject(fmt.Sprint("s", i))
				wrote[subject], asks = "ann|"+town, append(asks, base.BatchTxn{Subject: subject, Rule: Put(subject, "ann", town)})
			}
			for _, a := range asks {
				Update(t, nodes[0], a.Subject, record.RequestID{}, a.Rule)
			}
			return wrote
		}
		want := write(0, 150, "leeds")
		var m record.Moment
		RetryUntilLeader(t, func() (err error) { m, err = nodes[1].Moment(t.Context()); return err })
		write(100, 170, "hull")
		AwaitSplit(t, nodes[0], BeginSplit(t, nodes[0], 1))
		write(0, 20, "york")
		for _, n := range nodes {
			RetryUntilLeader(t, func() error {
				got, err := readAllAt(t, n, m)
				if err == nil && !maps.Equal(got, want) {
					t.Errorf("%s reads %d people, and not all as they were", n.Identity().Node, len(got))
				}
				return err
			})
			RetryUntilLeader(t, func() error {
				return n.ViewSnapshot(t.Context(), m, "s3", func(r record.Reader) error {
					rec, _, err := r.Get(PatientKey("s3"))
					if err == nil && string(rec.Body) != "ann|leeds" {
						t.Errorf("%s reads %q", n.Identity().Node, rec.Body)
					}
					return err
				})
			})
		}
	})
}

// A retained point in time holds back garbage collection, and reading a collected one fails.
func TestKeptMoments(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		Update(t, n, "s1", record.RequestID{}, Put("s1", "ann", "leeds"))
		m, err := n.Moment(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		key := record.Key{Subject: record.ControlPrefix + "kept", Table: record.PinnedMoments}
		Update(t, n, key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
			body, err := json.Marshal(m)
			return record.Mutation{Writes: []record.Write{{Key: key, Version: 1, Body: body}}}, err
		})
		Update(t, n, "s1", record.RequestID{}, Put("s1", "ann", "hull"))
		r := n.Table().ShardOf("s1").Local()
		low, high := r.State.Slots()
		kept, err := n.Router().OldestRetainedIndex(t.Context(), low, high)
		if err != nil || kept != m.SpanOf(low).Index {
			t.Fatalf("kept from %d, %v; want %d", kept, err, m.SpanOf(low).Index)
		}
		for _, floor := range []uint64{kept, r.Visible.Load()} {
			if err := jobs.Of(r).Collect(t.Context(), floor); err != nil {
				t.Fatal(err)
			}
			if got, err := readAllAt(t, n, m); floor == kept && got["s1"] != "ann|leeds" || floor > kept && !errors.Is(err, record.ErrMomentGone) {
				t.Errorf("collected to %d, kept from %d: %v, %v", floor, kept, len(got), err)
			}
		}
	})
}
