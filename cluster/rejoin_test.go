package cluster

import (
	"testing"
	"time"
)

// Every disk is replaced in turn, as soon as the previous node is ready.
func TestReplacingDisksInTurnKeepsTheMajority(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 20
		nodes := startCluster(t, 3, compactOften)
		populate(t, nodes[0], people)
		settle(t, nodes[0])
		for i, old := range nodes {
			closeNode(t, old)
			n := follow(t, nodes[(i+1)%3], networkConfig(t, t.TempDir(), old.config.NodeID, compactOften))
			until(t, "the node has rejoined", func() bool { return n.Rejoining() == nil })
			for _, s := range n.Shards() {
				if r := s.Local.Load(); r == nil || !r.Votes() {
					t.Fatalf("%s is ready, but does not vote in shard %d", old.config.NodeID, s.ID)
				}
			}
			nodes[i] = n
		}
		checkAllPatients(t, nodes, people)
		waiting := follow(t, nodes[0], networkConfig(t, t.TempDir(), "n4", compactOften))
		until(t, "a node that waits to be added is ready", func() bool { return waiting.Rejoining() == nil })
	})
}

// Nodes join idle shards, so the later ones get raft snapshots that end in membership changes.
func TestCheckAcceptsALogThatStartsAfterMembershipChanges(t *testing.T) {
	simulate(t, func(t *testing.T) {
		last, _ := loseTwo(t, 10)
		if err := Recover(t.Context(), last.config.Dir, nil); err != nil { // new replicas now need a snapshot
			t.Fatal(err)
		}
		first, gaps := mustResume(t, last), 0
		ready(t, first)
		var joined []*Node
		for _, id := range []string{"n2", "n3"} {
			joined = append(joined, join(t, first, networkConfig(t, t.TempDir(), id)))
		}
		settle(t, first)
		pause(t, 5*time.Second) // for the search indexes
		for _, n := range joined {
			noFindings(t, n)
			for _, s := range n.Shards() {
				if log := s.Local.Load().Group().Stats(); log.FirstIndex > log.AppliedIndex+1 {
					gaps++
				}
			}
		}
		if gaps == 0 {
			t.Error("no log starts after a gap, so nothing was tested")
		}
	})
}
