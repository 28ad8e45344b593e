package placement

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// The simulation of a drain agrees with real planning: both finish, or both are blocked on the same shards.
func TestSimulateAgreesWithPlan(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		centres := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}), 3, 6).Draw(t, "centres")
		w := newWorld(t, newNodes(centres...), newShards(rapid.IntRange(1, 6).Draw(t, "shards")), Settings{})
		if quiet := Simulate(w.placement, w.nodes, w.settings, w.now); len(quiet.Moves)+len(quiet.Blocked) > 0 {
			t.Fatalf("without a change: %+v", quiet)
		}
		drained := rapid.SampledFrom(w.nodes).Draw(t, "node")
		w.set(drained.ID, func(n *Node) { n.State = Draining })
		held, outlook := len(w.status().ShardsToDrain(drained.ID)), Simulate(w.placement, w.nodes, w.settings, w.now)
		w.settle()
		for _, m := range outlook.Moves {
			if m.Remove == drained.Server() {
				held--
			}
		}
		blocked := Plan(w.placement, w.nodes, w.settings, w.now).Blocked
		if left := len(w.status().ShardsToDrain(drained.ID)); left != held || !reflect.DeepEqual(blocked, outlook.Blocked) {
			t.Fatalf("foreseen %+v, and then %d replicas are left and %v is blocked", outlook, left, blocked)
		}
	})
}
