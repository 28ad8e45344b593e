package placement

import (
	"slices"
	"strings"
	"testing"
)

// crowded returns the data shards that have two voters in one data centre.
func crowded(w *world) (ids []ShardID) {
	for _, s := range w.placement.Shards {
		voters := map[string]int{}
		for _, n := range w.nodes {
			for _, r := range w.placement.ReplicasOn(n.Server()) {
				if r.Shard == s.ID && r.Role == Voter {
					voters[n.DataCentre]++
				}
			}
		}
		if len(voters) < 3 && !s.Everywhere {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// sixNodes returns two nodes in each of three data centres. Each holds four of eight shards, of 100 bytes each. The
// disk of n02, the neighbour of n01, has the given capacity, and the others are large.
func sixNodes(t *testing.T, capacity uint64) (*world, disks) {
	w := newWorld(t, newNodes("a", "a", "b", "b", "c", "c"), newShards(8), Settings{})
	d := disks{capacity: map[string]uint64{}, sizes: map[ShardID]ShardSize{}}
	for _, n := range w.nodes {
		d.capacity[n.ID] = 10_000
	}
	d.capacity["n02"] = capacity
	for id := range ShardID(8) {
		d.sizes[id+1] = ShardSize{Data: 100}
	}
	return w, d
}

// A drain is the operator's choice, and its node still works. It must wait for room in its own data centre.
func TestADrainKeepsOneVoterInEachDataCentre(t *testing.T) {
	for name, capacity := range map[string]uint64{"guard: the neighbour has room": 1000, "the neighbour has room for half": 650} {
		t.Run(name, func(t *testing.T) {
			w, d := sixNodes(t, capacity)
			w.set("n01", func(n *Node) { n.State = Draining })
			d.settle(w)
			if ids := crowded(w); len(ids) > 0 {
				status, _ := criticalInStatus(w)
				t.Errorf("the shards %v no longer survive the loss of a data centre:\n%s", ids, status.Text())
			}
		})
	}
}

// The neighbour has room for all four shards. Nine tenths of the third have arrived when its link fails for a moment.
// Those bytes must not count twice, and send another shard to a different data centre.
func TestAWaitingCopyDoesNotDivertADrain(t *testing.T) {
	for name, phase := range map[string]CopyPhase{"guard: receiving": CopyReceiving, "waiting": CopyWaiting} {
		t.Run(name, func(t *testing.T) {
			w, d := sixNodes(t, 1000)
			w.set("n01", func(n *Node) { n.State = Draining })
			isLastButOne := func() bool {
				held := slices.DeleteFunc(w.status().ShardsToDrain("n01"), func(id ShardID) bool { return id == 0 })
				return len(held) == 2 && slices.ContainsFunc(w.placement.Moves, func(m Move) bool { return m.Shard != 0 })
			}
			for rounds := 0; !isLastButOne(); rounds++ {
				if rounds == 100 {
					t.Fatal("the drain does not advance")
				}
				d.measure(w)
				w.round()
			}
			// 250 bytes were free before this copy, which is enough for it and for the last shard.
			reports := map[string]*DiskReport{"n02": {Room: 160, Sizes: d.sizes}}
			running := Copy{Shard: w.placement.Moves[0].Shard, Node: "n02", Phase: phase, Bytes: 90, BytesTotal: 100}
			w.settings.Space = NewSpace(w.nodes, reports, []Copy{running})
			for _, m := range Plan(w.placement, w.nodes, w.settings, w.now).New {
				if m.Add.Node != "n02" {
					t.Errorf("shard %d leaves its data centre for %s", m.Shard, m.Add.Node)
				}
			}
		})
	}
}

// A repair is different: a third voter anywhere is better than none.
func TestARepairMayLeaveItsDataCentre(t *testing.T) {
	w, d := sixNodes(t, 650)
	w.set("n01", func(n *Node) { n.State = Removed })
	d.settle(w)
	if left := w.placement.ReplicasOn(w.nodes[0].Server()); len(left) > 0 {
		t.Errorf("the removed node still has %v", left)
	}
}

func TestADrainSaysWhatItWaitsFor(t *testing.T) {
	for name, test := range map[string]struct {
		capacity uint64
		change   func(*Node)
		want     string
	}{
		"too little room": {450, func(*Node) {}, "n02 has no room for a replica"},
		"a full disk":     {1000, func(n *Node) { n.Load.ReadOnly = true }, "n02 has no room for a replica"},
		"a restart":       {1000, func(n *Node) { n.Down = true }, "waits for n02 to return"},
	} {
		w, d := sixNodes(t, test.capacity)
		d.capacity["n04"] = 400 // it has no room either, but could not take the voters anyway
		w.set("n01", func(n *Node) { n.State = Draining })
		w.set("n02", test.change)
		d.measure(w)
		forecast := Simulate(w.placement, w.nodes, w.settings, w.now)
		blocked := slices.DeleteFunc(forecast.Blocked, func(b Blocked) bool { return b.Shard == 0 })
		if len(blocked) != 4 || !strings.Contains(blocked[0].Reason, test.want) || strings.Contains(blocked[0].Reason, "n04") {
			t.Errorf("%s: got %+v", name, forecast)
		}
	}
}

func TestADrainOfTheLastNodeOfADataCentreFinishes(t *testing.T) {
	w, d := sixNodes(t, 1000)
	for _, id := range []string{"n01", "n02"} {
		w.set(id, func(n *Node) { n.State = Draining })
	}
	d.settle(w)
	if left := slices.Concat(w.status().ShardsToDrain("n01"), w.status().ShardsToDrain("n02")); len(left) > 0 {
		t.Errorf("the shards %v are left", left)
	}
}
