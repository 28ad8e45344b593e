package placement

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// Each problem is reported once, worst first.
func TestProblems(t *testing.T) {
	lost := func(id string) func(*world) {
		return func(w *world) { w.set(id, func(n *Node) { *n, _ = n.WithLiveness(true, w.now) }) }
	}
	drain := func(id string) func(*world) {
		return func(w *world) { w.set(id, func(n *Node) { n.State = Draining }) }
	}
	wait := func(d time.Duration) func(*world) { return func(w *world) { w.now = w.now.Add(d) } }
	for _, test := range []struct {
		name   string
		events []func(*world)
		want   []string
	}{
		{"nothing", nil, nil},
		{"two of three", []func(*world){lost("n02"), lost("n03")}, []string{
			"outage: the control group and shard 2 take no writes: 1 of 3 voters answers, and n02 and n03 do not",
			"risk: shards 1 3 have lost n02: one failure more stops writes",
			"risk: n02 (london) is lost since 12:00:00 (0s); at 12:10:00 its replicas will be replaced",
			"risk: n03 (exeter) is lost since 12:00:00 (0s); at 12:10:00 its replicas will be replaced",
		}},
		{"no leader", []func(*world){func(w *world) { w.groups[1].Leader = Server{} }}, []string{
			"outage: shard 1 has no leader, though 3 of 3 voters answer: an election should end this in seconds",
		}},
		{"a data centre", []func(*world){lost("n03"), lost("n05"), wait(11 * time.Minute)}, []string{
			"risk: the control group and shard 2 have lost n03: one failure more stops writes",
			"risk: shards 1 3 have lost n05: one failure more stops writes",
			"risk: data centre exeter: none of its 2 nodes answers",
			"risk: n03 (exeter) is lost since 12:00:00 (11m0s); its replicas are being replaced, 2 left",
			"risk: n05 (exeter) is lost since 12:00:00 (11m0s); its replicas are being replaced, 2 left",
		}},
		{"a drain", []func(*world){drain("n01")}, []string{
			"note: n01 (leeds) drains: 2 replicas and 2 leaders left",
		}},
		{"a drain that is done", []func(*world){drain("n01"), func(w *world) { w.settle() }}, []string{
			"note: n01 (leeds) is drained: it may be removed",
		}},
		{"nothing held", []func(*world){drain("n01"), func(w *world) { w.settle(); lost("n01")(w); w.set("n01", func(n *Node) { n.State = Lost }) }}, []string{
			"note: n01 (leeds) is lost since 12:00:00 and holds nothing: remove it with --lost, unless it comes back",
		}},
		{"another disk", []func(*world){func(w *world) { w.set("n03", func(n *Node) { n.Incarnation = "b" }) }}, []string{
			"risk: the control group and shard 2 have lost n03's former disk: one failure more stops writes",
		}},
		{"others are about to take its place", []func(*world){func(w *world) {
			w.set("n05", func(n *Node) { n.State, n.Down = Removed, true })
			for len(votersOf(*w.groups[1])) == 3 {
				w.round()
			}
		}}, []string{
			"risk: shards 1 3 have 2 voters until n03 has a copy: one failure more stops writes",
		}},
		{"others have yet to take its place", []func(*world){func(w *world) {
			w.set("n05", func(n *Node) { n.State, n.Down = Removed, true })
		}}, []string{
			"risk: shards 1 3 have lost n05: one failure more stops writes",
			"note: n05 (exeter) is removed, but stays a member of 2 shards until it is replaced",
		}},
		{"mixed builds", []func(*world){func(w *world) { w.set("n03", func(n *Node) { n.Version = "v1.3" }) }}, []string{
			"note: builds are mixed: v1.2 on n01 n02 n04 n05; v1.3 on n03",
		}},
		{"a move to a node that is away", []func(*world){
			func(w *world) { w.placement.Moves = []Move{{ID: 1, Shard: 1, Add: Server{"n03", "a"}, As: Voter}} }, lost("n03"),
		}, []string{
			"risk: the control group and shard 2 have lost n03: one failure more stops writes",
			"risk: n03 (exeter) is lost since 12:00:00 (0s); at 12:10:00 its replicas will be replaced",
			"risk: move 1 of shard 1 waits for n03, which does not answer",
		}},
		{"a move while a voter hears nothing", []func(*world){func(w *world) {
			voters := votersOf(*w.groups[1])
			w.placement.Moves = []Move{{ID: 1, Shard: 1, Add: Server{"n03", "a"}, As: Voter, Remove: voters[0]}}
			w.step(w.placement.Moves[0])
			w.step(w.placement.Moves[0])
			w.groups[1].Behind = voters[1:2]
		}}, []string{
			"risk: move 1 of shard 1 waits for n04, which lacks the latest raft configuration: if this persists, check its disk and network, or drain it",
		}},
		{"away, and not yet noticed", []func(*world){func(w *world) { w.set("n01", func(n *Node) { n.Down, n.Load.ReadOnly = true, true }) }}, []string{
			"risk: the control group and shard 2 have lost n01: one failure more stops writes",
			"risk: n01 (leeds) does not answer",
		}},
		{"clocks", []func(*world){func(w *world) {
			w.set("n01", func(n *Node) { n.Load.ClockAhead = true })
			w.set("n02", func(n *Node) { n.Load.ClockBehind, n.Load.Slow = true, true })
		}}, []string{
			"risk: n01 (leeds) has a clock over five minutes ahead of most others, and uses their time: correct the clock",
			"risk: n02 (london) has a clock over five minutes behind most others, and others lead in its place: correct the clock",
		}},
		{"joining", []func(*world){func(w *world) { w.set("n01", func(n *Node) { n.State = Joining }) }}, []string{
			"note: n01 (leeds) is joining: it gets shards when it is added",
		}},
		{"joining, and away", []func(*world){func(w *world) {
			w.nodes = append(w.nodes, Node{ID: "n06", Incarnation: "a", DataCentre: "leeds", State: Joining, Down: true})
		}}, []string{
			"note: n06 (leeds) does not answer and holds nothing: remove it with --lost, unless it comes back",
		}},
		{"removed", []func(*world){func(w *world) { w.set("n05", func(n *Node) { n.State = Removed }) }}, []string{
			"risk: shards 1 3 have lost n05: one failure more stops writes",
			"note: n05 (exeter) is removed, but stays a member of 2 shards until it is replaced",
		}},
	} {
		w := busyWorld(t)
		w.set("n05", func(n *Node) { n.Load.ReadOnly = false })
		for _, event := range test.events {
			event(w)
		}
		s := w.status()
		var got []string
		for _, p := range s.Problems {
			got = append(got, fmt.Sprintf("%s: %s", p.Severity, p.Text))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s:\n%s\nwant:\n%s", test.name, strings.Join(got, "\n"), strings.Join(test.want, "\n"))
		}
		order := func(p Problem) int { return slices.Index([]Severity{Outage, Risk, Note}, p.Severity) }
		if !slices.IsSortedFunc(s.Problems, func(a, b Problem) int { return order(a) - order(b) }) {
			t.Errorf("%s: not worst first: %q", test.name, got)
		}
		if worse := slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.Severity != Note }); worse == s.Healthy {
			t.Errorf("%s: healthy is %v: %q", test.name, s.Healthy, got)
		}
	}
}

// A node that does not know the placement yet must not report a healthy cluster, because rolling restarts rely on that
// status.
func TestUnknownPlacementIsUnhealthy(t *testing.T) {
	s := Describe(Placement{}, nil, nil, Settings{}, start)
	if s.Healthy || len(s.Problems) != 1 || s.Problems[0].Severity != Outage {
		t.Errorf("healthy %v, %+v", s.Healthy, s.Problems)
	}
}

// A single-node cluster is intentional, but a two-node cluster is short of a node.
func TestProblemsOfFewNodes(t *testing.T) {
	for nodes, want := range map[int]Problem{
		1: {Note, KindPlacementBlocked, []ShardID{0, 1}, "",
			"the control group and shard 1 have 1 of 3 voters, and no node can take another: add one"},
		2: {Risk, KindPlacementBlocked, []ShardID{0, 1}, "",
			"the control group and shard 1 have 2 of 3 voters, and no node can take another: add one"},
	} {
		w := newWorld(t, newNodes("leeds", "london")[:nodes], newShards(1), Settings{})
		if s := w.status(); !reflect.DeepEqual(s.Problems, []Problem{want}) || s.Healthy != (nodes == 1) {
			t.Errorf("%d nodes: healthy %v, %+v", nodes, s.Healthy, s.Problems)
		}
	}
}

// A shared problem takes one line, and a hundred shards fit on one screen.
func TestStatusOfManyShards(t *testing.T) {
	w := newWorld(t, newNodes("leeds", "london", "exeter"), newShards(100), Settings{})
	if rows := strings.Count(w.status().Text(), "\n"); rows > 16 {
		t.Errorf("%d rows:\n%s", rows, w.status().Text())
	}
	w.set("n03", func(n *Node) { *n, _ = n.WithLiveness(true, w.now) })
	s := w.status()
	if len(s.Problems) != 2 || len(s.Problems[0].Shards) != 101 || !strings.HasPrefix(s.Problems[0].Text, "the control group and shards 1 2 3 4 5 6 7 8 9 10 11 12 and 88 more have lost n03") {
		t.Errorf("%+v", s.Problems)
	}
	if got := strings.Count(s.ShardsText(""), "\n"); got != 102 {
		t.Errorf("%d rows of all shards", got)
	}
}

// A shard that has lost one of five voters is not reported as one failure from an outage.
func TestShardWithVotesToSpare(t *testing.T) {
	w := newWorld(t, newNodes("leeds", "london", "exeter", "leeds", "exeter"), newShards(1), Settings{Voters: 5})
	w.settings.Voters = 5
	w.set("n05", func(n *Node) { n.Down = true })
	if got := w.status().Problems[0].Text; got != "the control group and shard 1 have lost n05" {
		t.Error(got)
	}
	w.set("n04", func(n *Node) { n.Down = true })
	if got := w.status().Problems[0].Text; got != "the control group and shard 1 have lost n04 and n05: one failure more stops writes" {
		t.Error(got)
	}
}

func TestSettled(t *testing.T) {
	w := busyWorld(t)
	if !w.status().Settled {
		t.Error("a new cluster is not settled")
	}
	w.set("n01", func(n *Node) { n.State = Draining })
	if w.status().Settled {
		t.Error("settled, and a drain was asked for and not begun")
	}
	w.round()
	if w.status().Settled {
		t.Error("settled, and a move is under way")
	}
	w.settle()
	if s := w.status(); !s.Settled || len(s.ShardsToDrain("n01")) > 0 {
		t.Errorf("not settled at rest, or n01 holds %v", s.ShardsToDrain("n01"))
	}
}

// Losing a node stops exactly the shards whose other live voters are not a quorum.
func TestLosses(t *testing.T) {
	w := busyWorld(t)
	down := func(id string) { w.set(id, func(n *Node) { *n, _ = n.WithLiveness(true, w.now) }) }
	losses := func(id string) string {
		var words []string
		for _, l := range w.status().Losses(id) {
			words = append(words, fmt.Sprintf("%d: %d/%d %v", l.Shard, l.Alive, l.Voters, l.Stops))
		}
		return strings.Join(words, ", ")
	}
	down("n03")
	if got, want := losses("n03"), "0: 2/3 false, 2: 2/3 false"; got != want {
		t.Errorf("one lost: %s, want %s", got, want)
	}
	if got, want := losses("n02"), "0: 1/3 true, 1: 2/3 false, 2: 1/3 true, 3: 2/3 false"; got != want {
		t.Errorf("another that still answers: %s, want %s", got, want)
	}
	down("n02")
	if got, want := losses("n03"), "0: 1/3 true, 2: 1/3 true"; got != want {
		t.Errorf("two lost: %s, want %s", got, want)
	}
	if got := w.status().Losses("n09"); got != nil {
		t.Errorf("of nobody: %v", got)
	}
}

func TestRouteOfAShardInTrouble(t *testing.T) {
	w := busyWorld(t)
	w.set("n01", func(n *Node) { n.State = Draining })
	w.round()
	r, _ := Explain(w.placement, w.nodes, []Group{*w.groups[0]}, 4096, "n02")
	if r.Move == nil || !strings.Contains(r.Text(), "move 1 is under way, n01 to n04: ") {
		t.Errorf("the move is not told:\n%s", r.Text())
	}
	for _, id := range []string{"n04", "n05"} {
		w.nodes = slices.Clone(w.nodes)
		for i := range w.nodes {
			w.nodes[i].Down = w.nodes[i].Down || w.nodes[i].ID == id
		}
	}
	// The leader n02 is up, but the other two voters are down.
	r, _ = Explain(w.placement, w.nodes, []Group{*w.groups[3]}, 3000, "n02")
	const want = "refused: 1 of 3 voters answers, no majority"
	if r.Write != want || r.Linearizable != want || r.Bounded != "here" {
		t.Errorf("without a majority: %+v", r)
	}
	w.set("n02", func(n *Node) { n.Incarnation = "b" })
	r, _ = Explain(w.placement, w.nodes, []Group{*w.groups[3]}, 3000, "n01")
	if !strings.Contains(r.Text(), "no, left behind") || r.Write != "refused: no leader" {
		t.Errorf("with a replica that was left behind:\n%s", r.Text())
	}
}
