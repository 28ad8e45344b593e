package e2e

import (
	"testing"
	"time"

	. "vertebra/cluster/clustertest"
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

// A snapshot can end in membership changes, which the state does not count as applied, until the next marker.
func TestCheckAcceptsALogThatStartsAfterMembershipChanges(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartPopulated(t, 10)
		Pause(t, 5*time.Second) // for the search indexes
		g := n.Table().ShardByID(1).Local().Group()
		for range 4 {
			NoError(t, g.Membership.AddNonvoter(t.Context(), "n2@1", "n2", 0))
			NoError(t, g.Membership.RemoveServer(t.Context(), "n2@1", 0))
		}
		NoError(t, g.Compactor.Snapshot())
		if log := g.Stats(); log.FirstIndex <= log.AppliedIndex+1 {
			t.Fatalf("the log starts after no gap, so nothing is tested: %+v", log)
		}
		CheckIntegrity(t, n)
	})
}
