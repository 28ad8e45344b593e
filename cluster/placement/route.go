package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Route describes where a slot is stored and how requests reach it from a given node. It marshals to JSON for scripts.
type Route struct {
	Slot  uint16  `json:"slot"`
	Shard ShardID `json:"shard"`
	Low   uint16  `json:"low"`
	High  uint16  `json:"high"`
	// Leader is the leader's node ID, or "" if there is no leader.
	Leader string `json:"leader"`
	// From is the node that receives the request.
	From     string          `json:"from"`
	Replicas []ReplicaStatus `json:"replicas"` // sorted by data centre
	// Alive is the number of reachable voters.
	Alive  int `json:"alive"`
	Voters int `json:"voters"`
	// Move is the shard's pending move, if any.
	Move *MoveStatus `json:"move,omitempty"`
	// Linearizable, Bounded and Write describe the path of each kind of request.
	Linearizable string `json:"linearizable"`
	Bounded      string `json:"bounded"`
	Write        string `json:"write"`
}

// ReplicaStatus describes a replica's location and health.
type ReplicaStatus struct {
	Node       string `json:"node"`
	DataCentre string `json:"dataCentre"`
	Role       Role   `json:"role"`
	Up         bool   `json:"up"`
	// Former means that the node now has a different incarnation, so this replica is permanently gone.
	Former bool `json:"former,omitempty"`
	// BehindSeconds, if set, is a lower bound on the age of the oldest entry that a voter has not stored.
	BehindSeconds float64 `json:"behindSeconds,omitempty"`
}

// Explain returns the route from a node to a slot. It returns false if no shard owns the slot.
func Explain(p Placement, nodes []Node, groups []Group, slot uint16, from string) (_ Route, ok bool) {
	i := slices.IndexFunc(p.Shards, func(s Shard) bool { return s.Low <= slot && slot <= s.High })
	if i < 0 {
		return Route{}, false
	}
	shard := p.Shards[i]
	g := groupOf(p, groups, shard.ID)
	v := viewGroup(g, nodes)
	r := Route{
		Slot: slot, Shard: shard.ID, Low: shard.Low, High: shard.High, Leader: g.Leader.Node, From: from,
		Replicas: replicaStatuses(g, nodes), Alive: v.alive, Voters: v.voters,
	}
	if m, under := p.MoveOf(shard.ID); under {
		r.Move = &MoveStatus{m, m.Next(g, nodes)}
	}
	slices.SortStableFunc(r.Replicas, func(a, b ReplicaStatus) int {
		return cmp.Or(cmp.Compare(a.DataCentre, b.DataCentre), cmp.Compare(a.Node, b.Node))
	})
	centre := ""
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == from }); i >= 0 {
		centre = nodes[i].DataCentre
	}
	r.hops(centre)
	return r, true
}

// replicaStatuses describes each replica of g.
func replicaStatuses(g Group, nodes []Node) (found []ReplicaStatus) {
	for _, replica := range g.Servers {
		standing := ReplicaStatus{Node: replica.Server.Node, Role: replica.Role}
		standing.BehindSeconds = g.Lag[replica.Server].Truncate(time.Second).Seconds()
		if i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == replica.Server.Node }); i >= 0 {
			standing.DataCentre = nodes[i].DataCentre
			standing.Former = nodes[i].Server() != replica.Server
			standing.Up = nodes[i].live() && !standing.Former
		}
		found = append(found, standing)
	}
	return found
}

// hops fills in the request paths. A replica with a read lease serves a read alone. Without one, a leader confirms its
// term with a quorum, and a follower gets the visible index from the leader. Leases last less than a second, so the text
// gives both paths. A node without a replica forwards the request once.
func (r *Route) hops(centre string) {
	led := slices.IndexFunc(r.Replicas, func(s ReplicaStatus) bool { return s.Node == r.Leader && s.Up })
	nearest, held := r.nearest(centre)
	switch {
	case led < 0:
		r.Linearizable, r.Write = "refused: no leader", "refused: no leader"
	case r.Alive < majority(r.Voters):
		refused := fmt.Sprintf("refused: %d of %d voters %s, no majority", r.Alive, r.Voters, verb(r.Alive, "answers", "answer"))
		r.Linearizable, r.Write = refused, refused
	case r.Leader == r.From:
		r.Linearizable = "here, under a read lease or when a majority has confirmed its term"
		r.Write = "here, when a majority and every lease holder have it on disk"
	default:
		leader := r.Replicas[led].name()
		r.Linearizable = "at " + nearest.name() + ", under a read lease or when the leader " + leader +
			" has confirmed its visible index"
		if nearest.Node == r.Leader {
			r.Linearizable = "forwarded to the leader " + leader
		}
		r.Write = "forwarded to the leader " + leader
	}
	switch {
	case !held:
		r.Bounded = "refused: no replica answers"
	case nearest.Node == r.From:
		r.Bounded = "here"
	default:
		r.Bounded = "forwarded to " + nearest.name()
	}
}

// nearest picks a live replica: the local one, one in the same data centre, the leader, or any other, in that order.
// This approximates real routing, which uses measured round-trip times.
func (r *Route) nearest(centre string) (best ReplicaStatus, found bool) {
	rank := func(s ReplicaStatus) int {
		switch {
		case s.Node == r.From:
			return 0
		case s.DataCentre == centre:
			return 1
		case s.Node == r.Leader:
			return 2
		}
		return 3
	}
	for _, s := range r.Replicas {
		if s.Up && (!found || rank(s) < rank(best)) {
			best, found = s, true
		}
	}
	return best, found
}

func (s ReplicaStatus) name() string { return fmt.Sprintf("%s (%s)", s.Node, s.DataCentre) }

// Text formats the route for display.
func (r Route) Text() string {
	var b strings.Builder
	held := fmt.Sprintf("shard %d (slots %d-%d)", r.Shard, r.Low, r.High)
	if r.Shard == 0 {
		held = "the control group"
	}
	fmt.Fprintf(&b, "slot %d, %s, leader %s, %d of %d voters %s\n", r.Slot, held, orDash(r.Leader), r.Alive, r.Voters, verb(r.Alive, "answers", "answer"))
	if r.Move != nil {
		fmt.Fprintf(&b, "move %d is under way, %s to %s: %s\n", r.Move.ID, orDash(r.Move.Remove.Node), orDash(r.Move.Add.Node), r.Move.Step)
	}
	b.WriteByte('\n')
	table(&b, "DC\tNODE\tROLE\tUP", len(r.Replicas), func(i int) string {
		s := r.Replicas[i]
		up := yes(s.Up)
		if s.Former {
			up = "no, left behind"
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s", orDash(s.DataCentre), s.Node, s.Role, up)
	})
	table(&b, "FROM "+orDash(r.From)+"\tHOPS", 3, func(i int) string {
		return [...]string{"linearizable read\t" + r.Linearizable, "bounded read\t" + r.Bounded, "write\t" + r.Write}[i]
	})
	return strings.TrimSuffix(b.String(), "\n")
}

func yes(is bool) string {
	if is {
		return "yes"
	}
	return "no"
}
