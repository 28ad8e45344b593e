package control

import (
	"testing"
	"time"

	"vertebra/cluster/placement"
)

// A replacement is abandoned after it has removed the former disk's vote. The node stays unready until it votes.
func TestRejoiningOutlastsAnAbandonedMove(t *testing.T) {
	e := stateOf("a:active b:active c:active")
	self, former := e.Nodes[2].Server(), placement.Server{Node: "n3", Incarnation: "former"}
	e.Placement = placement.Placement{
		Shards: []placement.Shard{{ID: 1}},
		Moves:  []placement.Move{{Shard: 1, Add: self, As: placement.Voter, Remove: former, Abandoned: true}},
	}
	observe := func(voters int) {
		g := placement.Group{Shard: 1}
		for _, n := range e.Nodes[:voters] {
			g.Servers = append(g.Servers, placement.Replica{Shard: 1, Server: n.Server(), Role: placement.Voter})
		}
		next, _ := e.Placement.Observe(g, e.Nodes)
		next, _ = next.WithVacancies(e.Placement.Moves, e.Settings)
		body, err := placement.EncodePlacement(placement.Plan(next, e.Nodes, e.Settings, time.Time{}).Placement)
		if err == nil {
			e.Placement, err = placement.DecodePlacement(body)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	observe(2)
	if moves := e.Placement.Moves; len(moves) != 1 || moves[0].Remove == former {
		t.Fatalf("want only a move that adds a voter, got %v", moves)
	}
	if e.Rejoining(self) == nil {
		t.Error("the node is ready although the shard lacks its vote")
	}
	if err := e.Rejoining(e.Nodes[0].Server()); err != nil {
		t.Errorf("another node is not ready: %v", err)
	}
	observe(3)
	if err := e.Rejoining(self); err != nil || len(e.Placement.Vacancies) > 0 {
		t.Errorf("after the promotion: %v, vacancies %v", err, e.Placement.Vacancies)
	}
}
