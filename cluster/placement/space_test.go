package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// disks models the nodes' disks. A replica takes its whole size as soon as it has caught up.
type disks struct {
	capacity map[string]uint64
	sizes    map[ShardID]ShardSize
}

// measure gives the planner the current reports, and fails if a disk is overfilled.
func (d disks) measure(w *world) {
	reports := map[string]*DiskReport{}
	for _, n := range w.nodes {
		report, used := &DiskReport{Sizes: d.sizes}, uint64(0)
		for id, g := range w.groups {
			m, _ := w.placement.MoveOf(id)
			isEmpty := m.Add == n.Server() && !slices.Contains(g.CaughtUp, m.Add)
			if id != 0 && slices.Contains(g.Holding, n.Server()) && !isEmpty {
				report.Filled = append(report.Filled, id)
				used += d.sizes[id].Data + d.sizes[id].Index
			}
		}
		if used > d.capacity[n.ID] {
			w.t.Fatalf("%s has %d bytes on a disk of %d", n.ID, used, d.capacity[n.ID])
		}
		report.Room, reports[n.ID] = d.capacity[n.ID]-used, report
	}
	w.settings.Space = NewSpace(w.nodes, reports, nil)
}

// settle runs rounds until nothing changes.
func (d disks) settle(w *world) {
	for range 3000 {
		d.measure(w)
		if w.round() {
			w.sound()
			return
		}
	}
	w.t.Fatalf("planning does not end: %v", w.placement.Moves)
}

// drawSplitShards draws shards of which some have been split, up to several times.
func drawSplitShards(t *rapid.T) []Shard {
	shards := newShards(rapid.IntRange(1, 8).Draw(t, "shards"))
	for range rapid.IntRange(0, 8).Draw(t, "splits") {
		s := &shards[rapid.IntRange(1, len(shards)-1).Draw(t, "split")]
		half := Shard{ID: ShardID(len(shards)), Low: s.Low + uint16(s.slots()/2), High: s.High}
		s.High = half.Low - 1
		shards = append(shards, half)
	}
	return shards
}

func TestPlanningWithUnequalDisksAndShards(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		centres, shards := drawCentres(t), drawSplitShards(t)
		w := newWorld(t, newNodes(centres...), shards, Settings{Voters: rapid.SampledFrom([]int{1, 3}).Draw(t, "voters")})
		d := disks{capacity: map[string]uint64{}, sizes: map[ShardID]ShardSize{}}
		for _, s := range shards[1:] {
			bytes := uint64(s.slots() * rapid.IntRange(8, 16).Draw(t, "bytes per slot"))
			d.sizes[s.ID] = ShardSize{Data: bytes, Index: bytes / 4}
		}
		for range rapid.IntRange(1, 4).Draw(t, "new nodes") {
			centres = append(centres, fmt.Sprint("dc", rapid.IntRange(0, 3).Draw(t, "centre")))
		}
		w.nodes = newNodes(centres...)
		for _, n := range w.nodes {
			d.capacity[n.ID] = rapid.SampledFrom([]uint64{0, 5_000, 20_000, 50_000, 1 << 30}).Draw(t, "room")
			for _, r := range w.placement.ReplicasOn(n.Server()) {
				d.capacity[n.ID] += d.sizes[r.Shard].Data + d.sizes[r.Shard].Index
			}
		}
		w.unlessFatal(rapid.SampledFrom(w.nodes).Draw(t, "node").ID, func(n *Node) {
			n.State = rapid.SampledFrom([]State{Active, Draining, Removed}).Draw(t, "state")
		})
		before := w.placement
		d.settle(w)
		checkEvenSlots(w)
		checkSpreadIsKept(w, before)

		// Half of the disks now fill up, so that a drain often finds its own data centre short of room.
		for _, n := range w.nodes {
			room, _ := w.settings.Space.roomOf(n.Server())
			d.capacity[n.ID] += rapid.SampledFrom([]uint64{0, 1 << 30}).Draw(t, "later room") - room
		}
		before = w.placement
		w.unlessFatal(rapid.SampledFrom(w.nodes).Draw(t, "drained").ID, func(n *Node) {
			if n.State == Active {
				n.State = Draining
			}
		})
		d.settle(w)
		checkSpreadIsKept(w, before)
	})
}

// checkSpreadIsKept checks that no shard has voters in fewer data centres than before. It excuses a shard that needed a
// repair, or whose voter left a data centre without another node.
func checkSpreadIsKept(w *world, before Placement) {
	d := newDraft(w.placement.Shards, w.placement.Replicas, w.nodes, w.settings, w.now)
	centres := func(p Placement, id ShardID) int {
		used := map[string]bool{}
		for _, r := range p.ReplicasOf(id) {
			if r.Role == Voter {
				used[d.centre(r.Server)] = true
			}
		}
		return len(used)
	}
	isExcused := func(r Replica) bool {
		stays := func(n Node) bool { return n.State == Active && n.DataCentre == d.centre(r.Server) }
		return d.gone(r.Server) || !slices.ContainsFunc(w.nodes, stays)
	}
	for _, s := range before.Shards {
		if !slices.ContainsFunc(before.ReplicasOf(s.ID), isExcused) && centres(w.placement, s.ID) < centres(before, s.ID) {
			w.t.Fatalf("shard %d went from %v to %v", s.ID, before.ReplicasOf(s.ID), w.placement.ReplicasOf(s.ID))
		}
	}
}

// checkEvenSlots checks that no node has over a shard's slots more than a neighbour that has room for that shard. It
// allows one slot for each replica, by which equal shards differ.
func checkEvenSlots(w *world) {
	slots, held := map[string]int{}, votes(w.placement)
	for _, r := range w.placement.Replicas {
		if s, _ := w.placement.Shard(r.Shard); !s.Everywhere {
			slots[r.Server.Node] += s.slots()
		}
	}
	d := newDraft(w.placement.Shards, w.placement.Replicas, w.nodes, w.settings, w.now)
	for _, full := range w.nodes {
		for _, empty := range w.nodes {
			if full.State != Active || empty.DataCentre != full.DataCentre {
				continue
			}
			for _, r := range w.placement.ReplicasOn(full.Server()) {
				s, _ := w.placement.Shard(r.Shard)
				mayMove := !s.Everywhere && d.healthy(s.ID, Server{}) && d.mayTake(empty, s, Voter)
				if mayMove && slots[full.ID]-slots[empty.ID] > s.slots()+held[empty.ID]+1 {
					w.t.Fatalf("shard %d stays on %s, and not on %s: %v", s.ID, full.ID, empty.ID, slots)
				}
			}
		}
	}
}

// A cluster that was balanced by the number of replicas stays almost as it is.
func TestUpgradeMovesLittle(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		centres := drawCentres(t)
		founders := rapid.IntRange(3, len(centres)).Draw(t, "founders")
		shards := newShards(rapid.IntRange(1, 30).Draw(t, "shards"))
		w := newWorld(t, newNodes(centres[:founders]...), shards, Settings{CountReplicas: true})
		w.nodes = newNodes(centres...)
		w.settle()
		w.settings.CountReplicas, w.moves = false, 0
		w.settle()
		w.sound()
		if w.moves > len(centres) {
			t.Fatalf("%d moves for %d nodes", w.moves, len(centres))
		}
	})
}

func TestASecondNodeGetsHalfOfTheSlots(t *testing.T) {
	w := newWorld(t, newNodes("a"), newShards(6), Settings{Voters: 1})
	w.nodes = newNodes("a", "a")
	w.settle()
	if got := w.status().ShardsToDrain("n02"); len(got) != 3 || slices.Contains(got, 0) {
		t.Errorf("it has the shards %v", got)
	}
}

func TestAMoveNeedsRoom(t *testing.T) {
	w := newWorld(t, newNodes("a"), newShards(1), Settings{Voters: 1})
	w.nodes = newNodes("a", "a")
	w.set("n01", func(n *Node) { n.State = Draining })
	d := disks{map[string]uint64{"n01": 1000, "n02": 130}, map[ShardID]ShardSize{1: {Data: 100, Index: 50}}}
	d.settle(w)
	s := w.status()
	for _, want := range []string{"shard 1 is stuck with n01: draining, and n02 has no room", "n02 (a) has no room"} {
		if !strings.Contains(s.Text(), want) || s.MayChange("n01") {
			t.Fatalf("the status lacks %q:\n%s", want, s.Text())
		}
	}

	// A move starts when there is room, and is abandoned when something else takes it.
	d.capacity["n02"] = 200
	d.measure(w)
	w.round()
	for _, c := range []struct {
		room      uint64
		copy      Copy
		abandoned bool
	}{
		{110, Copy{Phase: CopyReceiving, Bytes: 1, BytesTotal: 2}, false},
		{90, Copy{Phase: CopyReceiving, Bytes: 1, BytesTotal: 2}, true},
		{90, Copy{Phase: CopyWaiting}, false},
	} {
		c.copy.Shard, c.copy.Node = 1, "n02"
		reports := map[string]*DiskReport{"n02": {Room: c.room, Sizes: d.sizes}}
		w.settings.Space = NewSpace(w.nodes, reports, []Copy{c.copy})
		moves := Plan(w.placement, w.nodes, w.settings, w.now).Placement.Moves
		if len(moves) != 1 || moves[0].Abandoned != c.abandoned {
			t.Errorf("%+v: %+v", c, moves)
		}
	}

	// A node of an earlier release reports nothing.
	w.settings.Space = NewSpace(w.nodes, map[string]*DiskReport{"n01": {Sizes: d.sizes}, "n02": nil}, nil)
	w.settle()
	if held := w.status().ShardsToDrain("n01"); len(held) > 0 {
		t.Errorf("n01 still has %v", held)
	}
}
