package cluster_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// storedPatient describes a patient on one replica.
type storedPatient struct {
	compressed bool
	history    []record.Record
	document   []byte
}

func inspectPatient(t *testing.T, n *cluster.Node, subject record.Subject) (p storedPatient) {
	t.Helper()
	v, err := n.View(t.Context(), subject, base.Freshness{})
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

// The patients of a release before 0.4 are converted without a visible change.
func TestPatientsAreCompressedAfterAnUpgrade(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		backfill, town := cluster.CompressionBackfill(), strings.Repeat("leeds", 20)
		backfill.Since = versions.Newest // it waits until n3 is upgraded
		configure := func(c *cluster.Config) { c.Backfills = []cluster.Backfill{backfill} }
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			configure(c)
			if c.NodeID == "n3" {
				c.MaxVersion = versions.Oldest
			}
		})
		untilWriting(t, nodes, versions.Oldest)
		plain, err := Put("old", "ann", town)(recordtest.New())
		NoError(t, err)
		plain.Subject = "old"
		command := record.Command{Kind: record.KindMutation, Mutation: plain}
		_, err = nodes[0].Table().ShardOf("old").Propose(t.Context(), command)
		NoError(t, err)
		want := inspectPatient(t, nodes[0], "old")
		if want.compressed {
			t.Fatal("the patient is compressed before the backfill")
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
