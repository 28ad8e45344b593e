package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/index"
	"vertebra/index/engine"
	"vertebra/storage/record"
)

func checked(t *testing.T, n *cluster.Node) (cluster.CheckReport, []string) {
	t.Helper()
	var lines []string
	report, err := n.Check(t.Context(), cluster.CheckOptions{OnFinding: func(line string) { lines = append(lines, line) }})
	if err != nil {
		t.Fatal(err)
	}
	return report, lines
}

func TestCheckPassesOnHealthyNode(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n := StartNode(t, NodeConfig(dir))
		for i := range 500 {
			subject := record.Subject(fmt.Sprint("s", i%300)) // some are changed
			Update(t, n, subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i), fmt.Sprint("town", i%7)))
		}
		if report, lines := checked(t, n); report.Findings != 0 || report.Indexed != 300 {
			t.Errorf("%+v %v", report, lines)
		}
		CloseNode(t, n)
		n = StartNode(t, NodeConfig(dir))
		defer CloseNode(t, n)
		if report, lines := checked(t, n); report.Findings != 0 || report.Indexed != 300 {
			t.Errorf("after a restart: %+v %v", report, lines)
		}
	})
}

// Check detects each kind of injected difference between bleve and the store.
func TestCheckFindsIndexErrors(t *testing.T) {
	t.Parallel()
	for problem, plant := range map[string]func(n *cluster.Node, r *shard.Replica) error{
		"lacks a document": func(n *cluster.Node, r *shard.Replica) error {
			return n.Host().Index.Append([]engine.Update{{Slot: uint16(PatientKey("s1").Slot()), ID: candidates.DocumentID(PatientKey("s1")), Profile: 1}}, engine.Position{Shard: uint16(r.ID), Index: r.State.AppliedIndex()})
		},
		"not in the store": func(n *cluster.Node, r *shard.Replica) error {
			return n.Host().Index.Append([]engine.Update{{Slot: uint16(PatientKey("nobody").Slot()), ID: candidates.DocumentID(PatientKey("nobody")), Profile: 1,
				Document: index.Document{}.With(FieldTown, "hull")}}, engine.Position{Shard: uint16(r.ID), Index: r.State.AppliedIndex()})
		},
		"terms differ": func(n *cluster.Node, r *shard.Replica) error {
			return n.Host().Index.Append([]engine.Update{{Slot: uint16(PatientKey("s1").Slot()), ID: candidates.DocumentID(PatientKey("s1")), Profile: 1,
				Document: index.Document{}.With(FieldTown, "hull")}}, engine.Position{Shard: uint16(r.ID), Index: r.State.AppliedIndex()})
		},
	} {
		RunSimulated(t, problem, func(t *testing.T) {
			n := StartNode(t, NodeConfig(t.TempDir()))
			defer CloseNode(t, n)
			Update(t, n, "s1", record.RequestID{}, Put("s1", "ann", "leeds"))
			if err := errors.Join(n.Host().Workers.Indexer.Sync(t.Context()), plant(n, n.Table().ShardOf("s1").Local())); err != nil {
				t.Fatal(err)
			}
			report, lines := checked(t, n)
			if report.Findings != 1 || len(lines) != 1 || !strings.Contains(lines[0], problem) || strings.Contains(lines[0], "s1") {
				t.Errorf("%d findings: %v", report.Findings, lines)
			}
		})
	}
}

// An index whose folder was removed is rebuilt from state.
func TestARemovedIndexIsRebuilt(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n := StartNode(t, NodeConfig(dir))
		for i := range 300 {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, n, subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i), "leeds"))
		}
		if err := n.Host().Workers.Indexer.Sync(t.Context()); err != nil { // so that the store's queue is dropped
			t.Fatal(err)
		}
		CloseNode(t, n)
		removeIndex(t, dir)
		n = StartNode(t, NodeConfig(dir))
		defer CloseNode(t, n)
		if report, lines := checked(t, n); report.Findings != 0 || report.Indexed != 300 {
			t.Errorf("%+v %v", report, lines)
		}
	})
}

func removeIndex(t *testing.T, dir string) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(dir, "index")); err != nil {
		t.Fatal(err)
	}
}

// Without a flush, a crash would lose the record that the rebuild is complete.
func TestACompletedRebuildIsFlushed(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n := StartNode(t, NodeConfig(dir))
		defer CloseNode(t, n)
		Update(t, n, "s", record.RequestID{}, Put("s", "ann", "leeds"))
		r, indexer := n.Table().ShardOf("s").Local(), n.Host().Workers.Indexer
		NoError(t, indexer.Discard(&r.Indexing))
		Update(t, n, "s", record.RequestID{}, Put("s", "anne", "leeds"))
		applied := r.State.AppliedIndex()
		indexer.Resume(&r.Indexing)
		Until(t, "the index is rebuilt", r.IsSearchable)
		Until(t, "the store is flushed", func() bool { return r.State.DurableIndex() >= applied })
	})
}
