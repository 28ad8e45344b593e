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
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// comeBack restarts a closed node without waiting until it is ready.
func comeBack(t testing.TB, was *cluster.Node, other *cluster.Node) *cluster.Node {
	t.Helper()
	config := NetworkConfig(t, filepath.Dir(was.Config().Dir), was.Config().NodeID, func(c *cluster.Config) { c.Shards = 1 }, ListenAt(t, was.Config().Network.PeerAddress))
	config.Network.Join = []string{other.Config().Network.Gossip, other.Control().Connections.Gossip.Address()}
	config.Network.Expect = 3
	n, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

// A node with a rolled-back disk and a node that was down form a majority that lacks acknowledged writes. No stamp
// shows that. The third node reports the divergence, saves a copy, and adopts the majority's state.
func TestADivergedReplicaIsReplaced(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 })
		n1, n2, n3 := nodes[0], nodes[1], nodes[2]
		Populate(t, n1, 20)
		CloseNode(t, n3)
		backup := t.TempDir()
		if err := os.CopyFS(backup, os.DirFS(n3.Config().Dir)); err != nil {
			t.Fatal(err)
		}
		n3 = comeBack(t, n3, n1)
		AwaitReady(t, n3)
		CloseNode(t, n2)
		for i := range 10 {
			Update(t, n1, record.Subject(fmt.Sprint("lost", i)), record.RequestID{}, Put(record.Subject(fmt.Sprint("lost", i)), "ann", "york"))
		}
		if _, err := n1.Table().Shards()[0].Propose(t.Context(), record.Command{Kind: record.KindMarker}); err != nil { // the control group may have had no writes
			t.Fatal(err)
		}
		CloseNode(t, n1)
		CloseNode(t, n3)
		if err := os.RemoveAll(n3.Config().Dir); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(n3.Config().Dir, os.DirFS(backup)); err != nil {
			t.Fatal(err)
		}
		forgetStamp(t, n1, n3)
		forgetStamp(t, n2, n3)
		n2 = comeBack(t, n2, n1)
		n3 = comeBack(t, n3, n2)
		AwaitReady(t, n2)
		Populate(t, n2, 30)
		n1 = comeBack(t, n1, n2)
		AwaitReady(t, n1)
		Until(t, "n1 has replaced both replicas", func() bool {
			copies := cluster.Notices(n1)
			return len(copies) == 1 && len(copies[0].Shards) == 2 && n1.Table().Shards()[1].Serving() != nil && n1.Table().Shards()[0].Serving() != nil
		})
		if kind := cluster.Notices(n1)[0].Kind; kind != placement.KindDiverged {
			t.Errorf("the risk has the kind %q", kind)
		}
		CompareAll(t, n2)
		CheckAllPatients(t, []*cluster.Node{n1, n2, n3}, 30)
		status, err := n2.Status(t.Context())
		if err != nil || status.Healthy || !strings.Contains(status.Text(), "n1 (dc-n1): shards continued without writes that it had") {
			t.Errorf("%v\n%s", err, status.Text())
		}

		copied := filepath.Join(n1.Config().Dir, "damaged", "diverged")
		kept, err := storage.Open(copied, storage.Options{ReadOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		shard, err := kept.Shard(1, n1.Table().Shards()[1].Slots.Low, n1.Table().Shards()[1].Slots.High)
		if err != nil {
			t.Fatal(err)
		}
		view, err := shard.View(shard.AppliedIndex())
		if err != nil {
			t.Fatal(err)
		}
		for i := range 10 {
			if found, ok, err := view.Get(PatientKey(record.Subject(fmt.Sprint("lost", i)))); err != nil || !ok || string(found.Body) != "ann|york" {
				t.Errorf("the copy has %q of lost%d, %v", found.Body, i, err)
			}
		}
		view.Close()
		if err := kept.Close(); err != nil {
			t.Error(err)
		}
		// It may diverge again, and then has two copies.
		if err := cluster.DataDir(n1).KeepDiverged(1, shard.AppliedIndex()+1); err != nil {
			t.Fatal(err)
		}
		copies := cluster.Notices(n1)
		if len(copies) != 2 || !strings.Contains(copies[0].Text, "damaged/diverged in") || !strings.Contains(copies[1].Text, "damaged/diverged-") {
			t.Errorf("copies that the status names: %v", copies)
		}
		earlier, err := filepath.Glob(copied + "-*")
		if err != nil || len(earlier) != 1 {
			t.Fatal(earlier, err)
		}
		if err := errors.Join(os.RemoveAll(copied), os.RemoveAll(earlier[0])); err != nil {
			t.Fatal(err)
		}
		if status, err = n2.Status(t.Context()); err != nil || !status.Healthy && strings.Contains(status.Text(), "continued without") {
			t.Errorf("when the copies are removed: %v\n%s", err, status.Text())
		}
	})
}

// A node that stops while replacing a diverged replica resumes at startup, because the shard still counts it as a
// member.
func TestDivergedReplacementSurvivesRestart(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 })
		Populate(t, nodes[0], 20)
		n := nodes[2]
		if err := cluster.SaveHolding(cluster.Replicas(n), 1, datadir.Holding{How: datadir.Erasing, Leader: &consensus.LogEnd{}}); err != nil {
			t.Fatal(err)
		}
		CloseNode(t, n)
		n = comeBack(t, n, nodes[0])
		AwaitReady(t, n)
		Until(t, "it has its replica again", func() bool { return n.Table().Shards()[1].Serving() != nil })
		CompareAll(t, n)
	})
}
