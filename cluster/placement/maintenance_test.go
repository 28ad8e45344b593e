package placement

import (
	"testing"
	"time"
)

func TestMaintenanceWindow(t *testing.T) {
	lose := func(n *Node) { n.State, n.Down = Lost, true }
	for _, test := range []struct {
		name          string
		event         func(*Node)
		window, after time.Duration
		replaced      bool
	}{
		{"lost, during the window", lose, time.Hour, time.Hour - 1, false},
		{"lost, after the window", lose, time.Hour, time.Hour, true},
		{"lost, after the window but within the grace period", lose, time.Minute, 2 * time.Minute, false},
		{"removed", func(n *Node) { n.State = Removed }, time.Hour, 0, true},
		{"drained", func(n *Node) { n.State = Draining }, time.Hour, 0, true},
		{"with a new disk", func(n *Node) { n.Incarnation = "b" }, time.Hour, 0, true},
	} {
		w := newWorld(t, newNodes("a", "b", "c", "d"), newShards(4), Settings{MaintenanceUntil: start.Add(test.window)})
		w.set("n01", test.event)
		w.now = start.Add(test.after)
		w.settle()
		w.sound()
		replaced := true
		for _, r := range w.placement.ReplicasOn(Server{"n01", "a"}) {
			replaced = replaced && r.Role != Voter
		}
		if replaced != test.replaced {
			t.Errorf("%s: replaced is %v", test.name, replaced)
		}
		if open := !w.status().MaintenanceUntil.IsZero(); open != (test.after < test.window) {
			t.Errorf("%s: the status shows an open window: %v", test.name, open)
		}
	}
}

func TestRepairAbandonsLostTargetDuringMaintenance(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(0), Settings{MaintenanceUntil: start.Add(time.Hour)})
	w.nodes = newNodes("a", "b", "c", "d", "e")
	w.settle()
	w.set("n01", func(n *Node) { n.State = Removed })
	w.placement = Plan(w.placement, w.nodes, w.settings, w.now).Placement
	w.set(w.placement.Moves[0].Add.Node, func(n *Node) { n.State, n.Down = Lost, true })
	w.now = start.Add(defaultGrace)
	w.settle()
	w.sound()
	if got := votes(w.placement); got["n01"] != 0 || len(got) != 3 {
		t.Errorf("the votes are %v", got)
	}
}
