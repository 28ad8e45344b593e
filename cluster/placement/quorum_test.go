package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// faultyWorld is a cluster whose nodes also report on their health.
type faultyWorld struct {
	*world
	health map[string]*Health
}

// newFaultyWorld returns a cluster with one data shard, in which every node votes.
func newFaultyWorld(t rapid.TB, nodes int) faultyWorld {
	centres := []string{"leeds", "london", "exeter", "leeds", "london"}[:nodes]
	w := faultyWorld{newWorld(t, newNodes(centres...), newShards(1), Settings{Voters: nodes}), map[string]*Health{}}
	w.settings.Voters = nodes
	for _, n := range w.nodes {
		w.health[n.ID] = &Health{Links: map[Server]Link{}}
	}
	for _, g := range w.groups {
		g.Lag = map[Server]time.Duration{}
	}
	return w
}

func (w faultyWorld) lag(id string, by time.Duration) { w.groups[1].Lag[Server{id, "a"}] = by }

func (w faultyWorld) link(from, to string, l Link) { w.health[from].Links[Server{to, "a"}] = l }

func (w faultyWorld) assess() Status {
	s := w.status()
	s.AddHealth(w.health)
	return s
}

func problemLines(s Status) string {
	var lines []string
	for _, p := range s.Problems {
		lines = append(lines, fmt.Sprintf("%s: %s", p.Severity, p.Text))
	}
	return strings.Join(lines, "\n")
}

func TestCanStop(t *testing.T) {
	for _, c := range []struct {
		name      string
		nodes     int
		fault     func(faultyWorld)
		stoppable string
		healthy   bool
		problem   string
	}{
		{"no fault", 3, func(faultyWorld) {}, "n01 n02 n03", true, ""},
		{"no reports", 3, func(w faultyWorld) { clear(w.health) }, "n01 n02 n03", true, ""},
		{"briefly behind", 3, func(w faultyWorld) { w.lag("n03", BriefLag) }, "n03", true, ""},
		{"far behind", 3, func(w faultyWorld) { w.lag("n03", 30*time.Second) }, "n03", false, "n03 (exeter) is at least 30 s behind in shard 1"},
		{"one of five behind", 5, func(w faultyWorld) { w.lag("n03", time.Minute) }, "n01 n02 n03 n04 n05", false, "n03 (exeter) is at least"},
		{"two behind", 3, func(w faultyWorld) { w.lag("n01", time.Minute); w.lag("n03", time.Minute) }, "", false, "outage: shard 1 has no working majority"},
		{"a hung disk", 3, func(w faultyWorld) { w.health["n01"].Stalled = time.Minute }, "n01", false, "n01 (leeds) has been waiting for its disk"},
		{"stopping", 3, func(w faultyWorld) { w.set("n01", func(n *Node) { n.Load.Stopping = true }) }, "n01", true, "is stopping"},
		{"a cut link", 3, func(w faultyWorld) { w.link("n02", "n01", Link{State: LinkCut}) }, "n01 n02", false, "n01 (leeds) has no working link to n02"},
		{"a link that just failed", 3, func(w faultyWorld) { w.link("n02", "n01", Link{State: LinkDown}) }, "n01 n02", true, ""},
		{"a slow link", 5, func(w faultyWorld) { w.link("n01", "n04", Link{State: LinkUp, RoundTrip: 120 * time.Millisecond}) }, "n01 n02 n03 n04 n05", true, "slow link to n04"},
		{"a distant data centre", 3, func(w faultyWorld) { w.link("n01", "n02", Link{State: LinkUp, RoundTrip: 120 * time.Millisecond}) }, "n01 n02 n03", true, ""},
		{"no leader", 3, func(w faultyWorld) { w.groups[0].Leader = Server{} }, "", false, "no leader"},
		{"one voter", 1, func(w faultyWorld) { w.health["n01"].Stalled = time.Minute }, "", true, ""},
		{"two voters", 2, func(w faultyWorld) { w.lag("n01", time.Minute) }, "", true, ""},
	} {
		w := newFaultyWorld(t, c.nodes)
		c.fault(w)
		s := w.assess()
		var stoppable []string
		for _, n := range s.Nodes {
			if v := s.CanStop(n.ID); v.CanStop {
				stoppable = append(stoppable, n.ID)
			}
		}
		got := problemLines(s)
		if strings.Join(stoppable, " ") != c.stoppable || s.Healthy != c.healthy || !strings.Contains(got, c.problem) || c.problem == "" && got != "" {
			t.Errorf("%s: can stop %v, healthy %v:\n%s", c.name, stoppable, s.Healthy, got)
		}
	}
}

// The model tries every set of voters as a majority, with every member as its leader.
func TestCanStopAgreesWithAModel(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		size := rapid.IntRange(3, 5).Draw(t, "nodes")
		w, works, cut := newFaultyWorld(t, size), make([]bool, size), map[[2]int]bool{}
		var stopped []string
		for i, n := range w.nodes {
			switch rapid.IntRange(0, 7).Draw(t, "fault") {
			case 0:
				w.lag(n.ID, time.Minute)
			case 1:
				w.health[n.ID].Stalled = time.Minute
			case 2:
				stopped = append(stopped, n.ID)
			default:
				works[i] = true
			}
			for j := range i {
				if rapid.IntRange(0, 4).Draw(t, "cut") == 0 {
					cut[[2]int{i, j}], cut[[2]int{j, i}] = true, true
					w.link(n.ID, w.nodes[j].ID, Link{State: LinkCut})
				}
			}
		}
		commits := false
		for set := range 1 << size {
			for leader := range size {
				members, sound := 0, set>>leader&1 == 1
				for i := range size {
					if set>>i&1 == 1 {
						members, sound = members+1, sound && works[i] && !cut[[2]int{leader, i}]
					}
				}
				commits = commits || sound && 2*members > size
			}
		}
		s := w.assess()
		if v := s.CanStop(stopped...); v.CanStop != commits {
			t.Fatalf("the model says %v: %s", commits, v.Text())
		}
		if s.Healthy && slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return !s.CanStop(n.ID).CanStop }) {
			t.Fatalf("healthy, but a node cannot be stopped:\n%s", s.Text())
		}
	})
}

func TestRemovalAndMoveWaitForAVoterThatIsBehind(t *testing.T) {
	for lag, waits := range map[time.Duration]bool{BriefLag: false, time.Minute: true} {
		w := newFaultyWorld(t, 3)
		g := w.groups[1]
		followers := slices.DeleteFunc(votersOf(*g), func(s Server) bool { return s == g.Leader })
		w.lag(followers[0].Node, lag)
		if loss := w.assess().Losses(followers[1].Node)[1]; loss.Stops != waits {
			t.Errorf("%v behind: %v", lag, loss)
		}
		if step := (Move{Shard: 1, Remove: followers[1]}).Next(*g, w.nodes); (step.Kind == Hold) != waits {
			t.Errorf("%v behind: the next step is %v", lag, step)
		}
		if step := (Move{Shard: 1, Remove: followers[0]}).Next(*g, w.nodes); step.Kind != Remove {
			t.Errorf("%v behind: the next step of removing that voter is %v", lag, step)
		}
	}
}

func TestReplacementIsPromisedOnlyIfANodeCanTakeIt(t *testing.T) {
	for _, c := range []struct{ lost, spare, promised int }{{1, 0, 0}, {1, 1, 1}, {2, 1, 1}, {2, 2, 2}} {
		w := newFaultyWorld(t, 5)
		for i := range c.spare {
			w.nodes = append(w.nodes, Node{ID: fmt.Sprint("spare", i), Incarnation: "a", DataCentre: "leeds", State: Active})
		}
		for _, id := range []string{"n04", "n05"}[:c.lost] {
			w.set(id, func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
		}
		got := problemLines(w.status())
		if strings.Count(got, "will be replaced") != c.promised || strings.Count(got, "no other node can take") != c.lost-c.promised {
			t.Errorf("%+v:\n%s", c, got)
		}
	}
}

// A node's shards share its disk and links, so a quiet shard cannot rely on a node that a busy one has left behind.
func TestCanStopDiscountsANodeThatIsFarBehindElsewhere(t *testing.T) {
	for lag, want := range map[time.Duration][]ShardID{BriefLag: {1}, lastingLag: {0, 1}} {
		w := newFaultyWorld(t, 3)
		w.lag("n03", lag)
		s := w.assess()
		if v := s.CanStop("n01"); !slices.Equal(v.Shards, want) {
			t.Errorf("%v behind in shard 1: shards %v would stop, want %v", lag, v.Shards, want)
		}
		if behind, _ := s.CatchingUp("n03"); !slices.Equal(behind, []ShardID{1}) {
			t.Errorf("%v behind in shard 1: after CanStop, the status has n03 behind in %v", lag, behind)
		}
	}
}
