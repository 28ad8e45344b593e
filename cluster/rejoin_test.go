package cluster_test

import (
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/recovery"
	"vertebra/lab/testenv"
)

// Every disk is replaced in turn, as soon as the previous node is ready.
func TestReplacingDisksInTurnKeepsTheMajority(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		const people = 20
		nodes := StartCluster(t, 3, CompactOften)
		Populate(t, nodes[0], people)
		Settle(t, nodes[0])
		for i, old := range nodes {
			CloseNode(t, old)
			n := StartJoining(t, nodes[(i+1)%3], NetworkConfig(t, t.TempDir(), old.Config().NodeID, CompactOften))
			Until(t, "the node has rejoined", func() bool { return n.Rejoining() == nil })
			for _, s := range n.Table().Shards() {
				if r := s.Local(); r == nil || !r.Votes() {
					t.Fatalf("%s is ready, but does not vote in shard %d", old.Config().NodeID, s.ID)
				}
			}
			nodes[i] = n
		}
		CheckAllPatients(t, nodes, people)
		waiting := StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", CompactOften))
		Until(t, "a node that waits to be added is ready", func() bool { return waiting.Rejoining() == nil })
	})
}

// Nodes join idle shards, so the later ones get raft snapshots that end in membership changes.
func TestCheckAcceptsALogThatStartsAfterMembershipChanges(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		last, _ := LoseTwo(t, 10)
		if err := recovery.Recover(t.Context(), last.Config().Dir, nil); err != nil { // new replicas now need a snapshot
			t.Fatal(err)
		}
		first, gaps := MustResume(t, last), 0
		AwaitReady(t, first)
		var joined []*cluster.Node
		for _, id := range []string{"n2", "n3"} {
			joined = append(joined, Join(t, first, NetworkConfig(t, t.TempDir(), id)))
		}
		Settle(t, first)
		Pause(t, 5*time.Second) // for the search indexes
		for _, n := range joined {
			CheckIntegrity(t, n)
			for _, s := range n.Table().Shards() {
				if log := s.Local().Group().Stats(); log.FirstIndex > log.AppliedIndex+1 {
					gaps++
				}
			}
		}
		if gaps == 0 && !first.Config().ReadLeases { // with leases, a marker follows each change
			t.Error("no log starts after a gap, so nothing was tested")
		}
	})
}
