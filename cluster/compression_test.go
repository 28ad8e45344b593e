package cluster_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// storedPatient describes a patient on one replica.
type storedPatient struct {
	compressed bool
	history    []record.Record
	document   []byte
}

func inspectPatient(t *testing.T, n *cluster.Node, subject record.Subject) (p storedPatient) {
	t.Helper()
	v, err := n.View(t.Context(), subject, cluster.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	key := record.Key{Subject: subject, Table: record.Demographics}
	for rec, err := range v.History(key) {
		if err != nil {
			t.Fatal(err)
		}
		rec.Index = 0
		p.history = append(p.history, rec)
	}
	_, plain, err := v.State().GetUncompressed(key)
	p.compressed = !plain
	if err == nil {
		p.document, err = v.State().Document(key)
	}
	if err != nil || len(p.history) == 0 || len(p.document) == 0 {
		t.Fatalf("%+v, %v", p, err)
	}
	return p
}

// Nothing is compressed while a node could not read it. Afterwards old patients are converted without a visible change.
func TestPatientsAreCompressedAfterAnUpgrade(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		backfill, town := cluster.CompressionBackfill(), strings.Repeat("leeds", 20)
		configure := func(c *cluster.Config) { c.Backfills = []cluster.Backfill{backfill} }
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			configure(c)
			if c.NodeID == "n3" {
				c.MaxVersion = versions.Release3
			}
		})
		untilWriting(t, nodes, versions.Release3)
		Update(t, nodes[0], "old", record.RequestID{}, Put("old", "ann", town))
		want := inspectPatient(t, nodes[0], "old")
		if want.compressed {
			t.Fatal("a patient was compressed in a mixed cluster")
		}
		CloseNode(t, nodes[2])
		nodes[2] = restart(t, nodes[2], configure, nodes)
		untilWriting(t, nodes, versions.Newest)
		Until(t, "the backfill is complete", func() bool {
			done, _ := nodes[0].Backfilled(t.Context(), backfill.Name)
			return done
		})
		Until(t, "every replica serves", func() bool {
			return !slices.ContainsFunc(nodes[2].Table().Shards(), func(s *shard.Shard) bool { return s.Serving() == nil })
		})
		Update(t, nodes[0], "new", record.RequestID{}, Put("new", "bob", town))
		want.compressed = true
		for _, n := range nodes {
			if got := inspectPatient(t, n, "old"); !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
			if !inspectPatient(t, n, "new").compressed {
				t.Error("a new patient is not compressed")
			}
		}
	})
}
