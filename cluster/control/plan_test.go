package control

import (
	"testing"
	"time"

	"vertebra/cluster/placement"
)

// One missed poll makes a node suspect: moves of its shards wait, and a lost node stays lost.
func TestMovesWaitForSuspectNode(t *testing.T) {
	t.Parallel()
	g := unconnected()
	live := map[string]bool{}
	g.Directory.update(func(e *ClusterState) {
		for _, id := range []string{"n1", "n2"} {
			of := placement.Node{ID: id, Incarnation: "a", State: placement.Active}
			e.setNode(of)
			live[of.Server().String()] = true
		}
	})
	g.Connections.live.Store(&live)
	p := g.planner
	for look, c := range []struct{ silent, down, doubts bool }{
		{true, false, true}, {false, false, false},
		{true, false, true}, {true, false, true}, {true, true, false}, {true, true, false},
		{false, false, false},
	} {
		nodes := g.poller.nodes()
		other := &nodes[1]
		other.Down = c.silent // as gatherGroups does
		p.recordPolls(nodes)
		doubts := p.hasSuspect(placement.Group{Servers: []placement.Replica{{Server: other.Server(), Role: placement.Voter}}})
		if other.Down != c.down || doubts != c.doubts {
			t.Errorf("look %d: down %v, in doubt %v, want %+v", look, other.Down, doubts, c)
		}
		lost := *other
		lost.State = placement.Lost
		if now, _ := p.withLiveness(lost); (now.State == placement.Lost) != c.silent {
			t.Errorf("look %d: a lost node is %s, want %+v", look, now.State, c)
		}
	}
}

// Draining the node that plans hands its work to a follower, and no shard moves until that notices.
func TestAFollowerWatchesAMoveOfTheControlGroup(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name  string
		moves []placement.Move
		want  time.Duration
	}{
		{"no move", nil, planEvery},
		{"a move of a data shard", []placement.Move{{Shard: 1}}, planEvery},
		{"a move of the control group", []placement.Move{{Shard: 1}, {Shard: 0}}, planSoon},
	} {
		if got := followerWait(placement.Placement{Moves: test.moves}); got != test.want {
			t.Errorf("%s: waits %v, want %v", test.name, got, test.want)
		}
	}
}
