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

// One end of a cut link may give up its shards before the other has noticed the cut. The other must not receive them.
func TestPlannerGivesNoLeadershipToTheEndOfABrokenLink(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		// link is the state of the link from n3, which is the preferred leader, to n1.
		link          placement.LinkState
		down, outside bool // of n1
		want          bool
	}{
		{name: "up", link: placement.LinkUp, want: true},
		{name: "not tried yet", want: true},
		{name: "down", link: placement.LinkDown},
		{name: "cut", link: placement.LinkCut},
		{name: "to a failed node", link: placement.LinkDown, down: true, want: true},
		{name: "to a node without a replica", link: placement.LinkDown, outside: true, want: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			state := threeVoters().Load()
			nodes := state.Nodes
			n1, n2, n3 := nodes[0].Server(), nodes[1].Server(), nodes[2].Server()
			nodes[0].Down = c.down
			state.Placement.Leaders = []placement.Leader{{Shard: 1, Node: n3.Node}}
			group := placement.Group{Shard: 1, Leader: n2, Servers: state.Placement.Replicas, CaughtUp: []placement.Server{n3}}
			if c.outside {
				group.Servers = group.Servers[1:]
			}
			links := map[placement.Server]placement.Link{n2: {State: placement.LinkUp}}
			if c.link != "" {
				links[n1] = placement.Link{State: c.link}
			}
			g := unconnected()
			g.Host.Server = n2.String()
			health := map[string]*placement.Health{n3.Node: {Links: links}}
			err := g.planner.handOver(t.Context(), state.Placement, []placement.Group{group}, nodes, health)
			if err != nil {
				t.Fatal(err)
			}
			if _, got := g.planner.handedOver[1]; got != c.want {
				t.Errorf("transfer requested: got %v, want %v", got, c.want)
			}
		})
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
