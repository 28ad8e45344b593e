package placement

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// evenCentres draws data centres with the same number of nodes each.
func evenCentres(t *rapid.T) (centres []string) {
	count := rapid.IntRange(1, 5).Draw(t, "centres")
	for i := range count * rapid.IntRange(max(1, 4-count), 4).Draw(t, "nodes each") {
		centres = append(centres, fmt.Sprintf("dc%d", i%count))
	}
	return centres
}

func TestInitialIsEvenAndSpread(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		nodes := newNodes(evenCentres(t)...)
		w := newWorld(t, nodes, newShards(rapid.IntRange(1, 30).Draw(t, "shards")), Settings{})
		spreadOut(t, w)
		evenBy(t, "votes", votes(w.placement), nodes)
		if p := Plan(w.placement, nodes, w.settings, start); p.Changed || len(p.Blocked) > 0 {
			t.Fatalf("a new cluster is not left alone: %v %v", p.New, p.Blocked)
		}
	})
}

// A new data centre or node receives its share without any move between existing nodes.
func TestScaleOutMovesLittle(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		nodes := newNodes(evenCentres(t)...)
		w := newWorld(t, nodes, newShards(rapid.IntRange(3, 20).Draw(t, "shards")), Settings{})
		added := newNodes("dc0", "dc1", "dc2", "dc3", "dc4")[rapid.IntRange(0, 4).Draw(t, "where")]
		added.ID = "new"
		w.nodes = append(slices.Clone(w.nodes), added)
		before := votes(w.placement)
		w.settle()
		w.sound()
		spreadOut(t, w)
		after := votes(w.placement)
		least := after["new"]
		if followed := 1; w.moves > 2*least+followed {
			t.Fatalf("%d moves to give the new node %d: %v -> %v", w.moves, least, before, after)
		}
	})
}

// The simulation detects each injected bug that costs a group its quorum.
func TestUnsafeStepsAreDetected(t *testing.T) {
	plants := map[string]func(Step, Move, Group) Step{
		"removes before it promotes": func(s Step, m Move, g Group) Step {
			if s.Kind == CatchUp && slices.Contains(votersOf(g), m.Remove) && m.As == Voter {
				return Step{Remove, m.Remove}
			}
			return s
		},
		"promotes before it removes the dead": func(s Step, m Move, g Group) Step {
			if s.Kind == Remove && s.Server == m.Remove && !slices.Contains(votersOf(g), m.Add) && slices.Contains(g.CaughtUp, m.Add) {
				return Step{Promote, m.Add}
			}
			return s
		},
	}
	for name, plant := range plants {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, newNodes("a", "a", "b", "b", "c", "c"), newShards(4), Settings{Moves: 4})
			w.injectBug = plant
			w.set("n01", func(n *Node) { n.State = Draining })
			for range 40 {
				w.round()
			}
			w.set("n02", func(n *Node) { n.State, n.Down = Removed, true })
			for range 40 {
				w.round()
			}
			if w.broken == "" {
				t.Error("nobody noticed")
			}
		})
	}
}

func TestALostNodeKeepsItsPlaceForTheGrace(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c", "c"), newShards(2), Settings{})
	w.set("n01", func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
	w.settle()
	if w.moves != 0 {
		t.Fatalf("moved at once: %v", w.placement.Moves)
	}
	w.now = w.now.Add(defaultGrace)
	w.settle()
	w.sound()
	if votes(w.placement)["n01"] != 0 || w.moves == 0 {
		t.Errorf("after the grace: %v", votes(w.placement))
	}
}

// A lost node's replicas are replaced even during a balancing move, which may take hours.
func TestRepairsDoNotWaitForBalance(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(6), Settings{})
	w.nodes = newNodes("a", "b", "c", "a")
	balances := func(m Move) bool { return m.Shard != 0 && m.Add.Node == "n04" }
	for !slices.ContainsFunc(w.placement.Moves, balances) {
		w.round()
	}
	w.set("n03", func(n *Node) { n.State, n.Down = Removed, true })
	repairs := func(m Move) bool { return balances(m) && m.Remove.Node == "n03" }
	if d := Plan(w.placement, w.nodes, w.settings, w.now); !slices.ContainsFunc(d.New, repairs) {
		t.Errorf("under way are only %+v", d.Placement.Moves)
	}
	w.settle()
	w.sound()
}

// A voter that is up but receives no log blocks the shard's moves. Draining it must unblock them.
func TestDrainStaleVoter(t *testing.T) {
	for rounds := range 8 { // try each step of the move
		w := newWorld(t, newNodes("a", "a", "a", "a", "a"), newShards(1), Settings{})
		voters := votersOf(*w.groups[1])
		drain := func(s Server) { w.set(s.Node, func(n *Node) { n.State = Draining }) }
		drain(voters[0])
		for range rounds {
			w.round()
		}
		w.groups[1].Behind = voters[1:2]
		w.settle()
		drain(voters[1])
		w.settle()
		w.sound()
		w.checkDrained()
	}
}

func TestLeadersStandNearTheirWriters(t *testing.T) {
	nodes := newNodes("a", "a", "b", "c")
	settings := Settings{Origins: map[ShardID]map[string]float64{}}
	for id := range ShardID(9) {
		settings.Origins[id] = map[string]float64{"a": 80, "b": 10, "c": 10}
	}
	w := newWorld(t, nodes, newShards(8), settings)
	if got := leads(w.placement); got["n01"]+got["n02"] != 9 || got["n01"] < 4 || got["n02"] < 4 {
		t.Errorf("writers in a: %v", got)
	}
	w.settings.Origins = nil
	w.settle()
	evenBy(t, "leaders", leads(w.placement), nodes)
	w.set("n03", func(n *Node) { n.Load.ReadOnly = true })
	w.settle()
	if got := leads(w.placement); got["n03"] != 0 || votes(w.placement)["n03"] == 0 {
		t.Errorf("a full disk leads %d", got["n03"])
	}
}

// An eligible pinned leader overrides both write locality and balance.
func TestLeadersStayWhereAnOperatorWantsThem(t *testing.T) {
	settings := Settings{Origins: map[ShardID]map[string]float64{}, PinnedLeaders: map[ShardID]string{}}
	for id := range ShardID(5) {
		settings.Origins[id] = map[string]float64{"a": 100}
		settings.PinnedLeaders[id] = "n03"
	}
	w := newWorld(t, newNodes("a", "b", "c"), newShards(4), settings)
	w.settle()
	if got := leads(w.placement); got["n03"] != 5 {
		t.Errorf("wanted at n03: %v", got)
	}
	w.set("n03", func(n *Node) { n.State = Draining })
	w.settle()
	if got := leads(w.placement); got["n03"] != 0 {
		t.Errorf("a draining node leads %d", got["n03"])
	}
}

// Write shares that fluctuate around the threshold do not move leaders.
func TestLeadersDoNotFlap(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(5), Settings{})
	w.settle()
	var first []Leader
	for i := range 20 {
		noise := float64(i%3) * 6
		w.settings.Origins = map[ShardID]map[string]float64{1: {"a": 40 + noise, "b": 60 - noise}, 2: {"a": 60 - noise, "b": 40 + noise}}
		w.settle()
		if i == 2 {
			first = w.placement.Leaders
		}
	}
	if !slices.Equal(first, w.placement.Leaders) {
		t.Errorf("%v became %v", first, w.placement.Leaders)
	}
}

func TestReadingCentresHaveLearners(t *testing.T) {
	nodes := newNodes("a", "b", "c", "r", "r")
	settings := Settings{ReadingCentres: []string{"r"}}
	w := newWorld(t, nodes, newShards(4), settings)
	count := func() (learners int) {
		for _, r := range w.placement.Replicas {
			if r.Shard != 0 && r.Role == Learner {
				learners++
			}
		}
		return learners
	}
	if got := votes(w.placement); count() != 4 || got["n04"]+got["n05"] != 0 {
		t.Fatalf("learners %d, votes %v", count(), got)
	}
	w.set("n04", func(n *Node) { n.State = Draining })
	w.settle()
	w.sound()
	for _, r := range w.placement.ReplicasOn(Server{"n04", "a"}) {
		if r.Shard != 0 {
			t.Errorf("a drained node still has %v", r)
		}
	}
	if count() != 4 {
		t.Errorf("learners %d", count())
	}
	w.settings.ReadingCentres = nil
	w.settle()
	w.sound()
	if count() != 0 {
		t.Errorf("learners %d where none is wanted", count())
	}
}

// The last node of a read-only data centre can be drained.
func TestTheLastReaderDrains(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c", "reads"), newShards(2), Settings{ReadingCentres: []string{"reads"}})
	w.set("n04", func(n *Node) { n.State = Draining })
	w.settle()
	w.sound()
	if held := w.status().ShardsToDrain("n04"); len(held) > 0 {
		t.Errorf("it still holds %v", held)
	}
}

// A shard that loses a voter while gaining others is still repaired.
func TestAShardThatGrowsIsRepaired(t *testing.T) {
	for name, shards := range map[string]int{"one shard": 1, "more than may move at once": 6} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, newNodes("a", "b", "c"), newShards(shards), Settings{Voters: 5})
			w.nodes = newNodes("a", "b", "c", "d", "e", "f")
			for range 4 {
				w.round()
			}
			if len(w.placement.Moves) == 0 {
				t.Fatal("nothing grows")
			}
			w.set("n03", func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
			w.now = w.now.Add(defaultGrace)
			w.settle()
			w.sound()
			if got := votes(w.placement); got["n03"] != 0 || got["n01"] != shards+1 {
				t.Errorf("%v", got)
			}
		})
	}
}

// A shard whose pending removal is blocked by an unreachable voter is repaired once that voter is permanently lost.
func TestAShardThatShrinksIsRepaired(t *testing.T) {
	n := func(i int) Server { return Server{fmt.Sprintf("n%02d", i), "a"} }
	for name, c := range map[string]struct {
		voters int
		move   Move
		steps  int // steps completed before the failure
	}{
		"one only goes":               {3, Move{Remove: n(1)}, 0},
		"one goes, its successor has": {2, Move{Remove: n(1), Add: n(4), As: Voter}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, newNodes("a", "b", "c", "d", "e"), []Shard{{ID: 1, High: 4095}}, Settings{Voters: c.voters})
			c.move.ID, c.move.Shard = 1, 1
			for range c.steps {
				w.step(c.move)
			}
			w.placement, _ = w.placement.Observe(*w.groups[1], w.nodes)
			w.placement.Moves, w.placement.NextMove = []Move{c.move}, 2
			w.set("n02", func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
			w.settle()
			if len(w.placement.Moves) != 1 {
				t.Fatalf("not waited for: %v", votes(w.placement))
			}
			w.now = w.now.Add(defaultGrace)
			w.settle()
			w.sound()
			if got := votes(w.placement); got["n02"] != 0 || len(got) != c.voters || len(w.placement.Moves) != 0 {
				t.Errorf("%v, and still to do: %v", got, w.placement.Moves)
			}
		})
	}
}

// Of two draining voters, the dead one must leave first, because the live one cannot leave safely until then.
func TestAShardWithVotersToSpareDrains(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c", "d", "e"), []Shard{{ID: 1, High: 4095}}, Settings{Voters: 5})
	w.settings.Voters = 3
	w.set("n01", func(n *Node) { n.State = Draining })
	w.set("n02", func(n *Node) { n.State, n.Down = Draining, true })
	w.set("n03", func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
	w.settle()
	w.sound()
	if got := votes(w.placement); len(got) != 3 || got["n01"]+got["n02"] > 0 {
		t.Errorf("%v", got)
	}
}

// One of four voters is lost and removed, and a second is lost before the successor is promoted. With one of three
// voters dead, adding a fourth is unsafe, so the second loss is repaired first.
func TestAShardThatLosesTwoInTurnIsRepaired(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c", "d", "e", "f"), []Shard{{ID: 1, High: 4095}}, Settings{Voters: 4})
	lose := func(id string) {
		w.set(id, func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
		w.now = w.now.Add(defaultGrace)
	}
	lose("n01")
	for len(votersOf(*w.groups[1])) == 4 {
		w.round()
	}
	lose("n02")
	w.settle()
	w.sound()
	if got := votes(w.placement); got["n02"] != 0 || len(got) != 4 || len(w.placement.Moves) != 0 {
		t.Errorf("%v, and still to do: %v", got, w.placement.Moves)
	}
}

// When four voters shrink to three, the unreachable one is removed, so that the shard tolerates another failure.
func TestDeadSurplusVoterIsRemovedFirst(t *testing.T) {
	w := newWorld(t, newNodes("a", "a", "b", "c"), []Shard{{ID: 1, High: 4095}}, Settings{Voters: 4})
	w.settings.Voters = 3
	w.set("n04", func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
	w.settle()
	w.sound()
	if got := votes(w.placement); got["n04"] != 0 || len(got) != 3 {
		t.Errorf("%v", got)
	}
}

func TestTheControlGroupIsFollowedByAll(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c", "a", "b"), newShards(2), Settings{})
	w.set("n01", func(n *Node) { n.State = Draining })
	w.settle()
	w.sound()
	if got := len(w.placement.ReplicasOf(0)); got != 5 {
		t.Fatalf("%d follow: %v", got, w.placement.ReplicasOf(0))
	}
	if slices.Contains(w.placement.ReplicasOf(0), Replica{0, Server{"n01", "a"}, Voter}) {
		t.Error("a drained node still votes")
	}
	w.set("n01", func(n *Node) { n.State = Removed })
	w.settle()
	if got := len(w.placement.ReplicasOf(0)); got != 4 {
		t.Errorf("%d follow", got)
	}
}

func TestBlockedChangesAreReported(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(1), Settings{})
	w.set("n03", func(n *Node) { n.State = Draining })
	d := Plan(w.placement, w.nodes, w.settings, w.now)
	if len(d.New) != 0 || len(d.Blocked) != 2 || !strings.Contains(d.Blocked[1].Reason, "no node can take its place") {
		t.Errorf("%v", d.Blocked)
	}
	if _, err := Initial(nil, newShards(1), Settings{}); !errors.Is(err, ErrNoNodes) {
		t.Errorf("placed on nobody: %v", err)
	}
}

// A node that is lost while replacing a voter leaves a surplus voter, which is removed even though no node is free to
// replace it.
func TestAVoterTooManyNeedsNoSuccessor(t *testing.T) {
	nodes := newNodes("a", "b", "c", "a")
	w := newWorld(t, nodes[:3], newShards(1), Settings{})
	w.nodes = nodes
	late := nodes[3].Server()
	w.placement.Replicas = append(w.placement.Replicas, Replica{1, late, Voter})
	w.placement.Moves = []Move{{ID: 1, Shard: 1, Add: late, As: Voter, Remove: nodes[2].Server()}}
	w.set("n04", func(n *Node) { n.State, n.Down = Removed, true })
	if d := Plan(w.placement, w.nodes, w.settings, w.now); len(d.Blocked) > 0 {
		t.Errorf("%v", d.Blocked)
	}
}

// Draining nodes that die are replaced without a grace period.
func TestNodesThatDrainAndDieAreReplaced(t *testing.T) {
	w := newWorld(t, newNodes("a", "a", "b", "b", "c", "c", "c"), newShards(3), Settings{Voters: 5})
	for _, id := range []string{"n01", "n02"} {
		w.set(id, func(n *Node) { n.State = Draining })
	}
	for _, id := range []string{"n01", "n02"} {
		w.set(id, func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
	}
	w.now = w.now.Add(time.Hour)
	w.settle()
	w.sound()
	if left := votes(w.placement); left["n01"]+left["n02"] > 0 {
		t.Errorf("they hold %v; %+v", left, Plan(w.placement, w.nodes, w.settings, w.now).Blocked)
	}
}
