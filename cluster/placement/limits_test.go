package placement

import (
	"maps"
	"slices"
	"testing"
)

// receivers runs the world until it is at rest, and returns the most data shards that each node received at once, and
// the most that all did.
func (w *world) receivers() (byNode map[string]int, total int) {
	byNode = map[string]int{}
	for quiet := false; !quiet; quiet = w.round() {
		now, sum := map[string]int{}, 0
		for _, m := range Plan(w.placement, w.nodes, w.settings, w.now).Placement.Moves {
			if m.Shard != 0 && m.Add != (Server{}) {
				now[m.Add.Node]++
				sum++
				byNode[m.Add.Node] = max(byNode[m.Add.Node], now[m.Add.Node])
			}
		}
		total = max(total, sum)
	}
	w.sound()
	return byNode, total
}

func TestConcurrentMoves(t *testing.T) {
	wipe := func(w *world) { w.set("n03", func(n *Node) { n.Incarnation = "b" }) }
	for name, c := range map[string]struct {
		centres []string
		change  func(*world)
		want    map[string]int
		total   int
	}{
		"a repair uses both sources":  {[]string{"a", "b", "c"}, wipe, map[string]int{"n03": 6}, 6},
		"a repair uses all four":      {[]string{"a", "b", "c", "d", "e"}, wipe, map[string]int{"n03": 12}, 12},
		"a repair uses its neighbour": {[]string{"a", "b", "b"}, wipe, map[string]int{"n03": 3}, 3},
		"a drain moves one at a time": {[]string{"a", "b", "c"}, func(w *world) {
			w.nodes = newNodes("a", "b", "c", "a")
			w.set("n01", func(n *Node) { n.State = Draining })
		}, map[string]int{"n04": 1}, 1},
		"three data centres grow at once": {[]string{"a", "b", "c"}, func(w *world) {
			w.nodes = newNodes("a", "b", "c", "a", "b", "c")
		}, map[string]int{"n04": 1, "n05": 1, "n06": 1}, 3},
		"one data centre moves two": {[]string{"a", "b", "c"}, func(w *world) {
			w.nodes = newNodes("a", "b", "c", "a", "a", "a")
		}, map[string]int{"n04": 1, "n05": 1, "n06": 1}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, newNodes(c.centres...), newShards(12), Settings{Voters: len(c.centres)})
			c.change(w)
			if got, total := w.receivers(); !maps.Equal(got, c.want) || total != c.total {
				t.Errorf("at most %v and %d in all, want %v and %d", got, total, c.want, c.total)
			}
		})
	}
}

// Draining a data centre as soon as its successor is added copies each shard once.
func TestMovingADataCentreLeavesTheOthersAlone(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(21), Settings{})
	w.nodes = newNodes("a", "b", "c", "d", "d", "d")
	w.set("n01", func(n *Node) { n.State = Draining })
	for quiet := false; !quiet; quiet = w.round() {
		disturbs := func(m Move) bool { return m.Remove.Node == "n02" || m.Remove.Node == "n03" }
		if i := slices.IndexFunc(w.placement.Moves, disturbs); i >= 0 && len(w.status().ShardsToDrain("n01")) > 3 {
			t.Fatalf("%+v", w.placement.Moves[i])
		}
	}
}

// Repairs may choose a new node while the control group is busy with its own. They then wait until that node follows the
// control group, so they must not keep it from doing so.
func TestRepairsDoNotDelayTheControlGroup(t *testing.T) {
	w := newWorld(t, newNodes("dc0", "dc1", "dc2"), newShards(4), Settings{Moves: 1})
	added := newNodes("dc0")[0]
	added.ID = "n04"
	w.nodes = append(slices.Clone(w.nodes), added)
	w.set("n01", func(n *Node) { n.State = Removed })
	for _, s := range w.placement.Shards[1:3] {
		repair := Move{ID: w.placement.NextMove, Shard: s.ID, Add: added.Server(), As: Voter, Remove: w.nodes[0].Server()}
		w.placement.Moves = append(w.placement.Moves, repair)
		w.placement.NextMove++
	}
	w.settle()
	w.sound()
	w.checkDrained()
}

func TestNodeWithNewDiskLeadsOnlyOnceItIsFull(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(24), Settings{})
	w.set("n03", func(n *Node) { n.Incarnation = "b" })
	isOnNewDisk := func(l Leader) bool { return l.Node == "n03" }
	for quiet := false; !quiet; quiet = w.round() {
		p := Plan(w.placement, w.nodes, w.settings, w.now).Placement
		isRefill := func(m Move) bool { return m.Remove.Node == "n03" }
		if slices.ContainsFunc(p.Moves, isRefill) && slices.ContainsFunc(p.Leaders, isOnNewDisk) {
			t.Fatalf("the leaders are %v during the moves %+v", p.Leaders, p.Moves)
		}
	}
	if !slices.ContainsFunc(w.placement.Leaders, isOnNewDisk) {
		t.Errorf("the leaders are %v after the repair", w.placement.Leaders)
	}
}
