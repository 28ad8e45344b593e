package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Status is all that an operator is shown of a cluster. It marshals to JSON for
// scripts.
type Status struct {
	// At is when it was taken, in cluster time.
	At time.Time `json:"at"`
	// From is the node that says so, "" when nobody noted it: nodes that are cut off from
	// each other see different clusters.
	From    string        `json:"from,omitempty"`
	Version uint64        `json:"placementVersion"`
	Nodes   []NodeStatus  `json:"nodes"`
	Shards  []ShardStatus `json:"shards"`
	Moves   []MoveStatus  `json:"moves"`
	Splits  []SplitStatus `json:"splits,omitempty"`
	Merges  []MergeStatus `json:"merges,omitempty"`
	// Replicas is how many voters each shard shall have.
	Replicas int       `json:"replicas"`
	Blocked  []Blocked `json:"blocked"`
	// Problems are what an operator should know, worst first.
	Problems []Problem `json:"problems"`
	// Healthy: every shard takes writes and would after one failure more, as far as it
	// ever could, and every node that holds any of them answers and can write.
	Healthy bool `json:"healthy"`
	// Settled: no move, split or merge is under way, and no move is due.
	Settled bool `json:"settled"`
	// Backups says how old the newest backup is; nil where the node does not say.
	Backups *Backups `json:"backups,omitempty"`
}

// NodeStatus is a node with what it holds.
type NodeStatus struct {
	Node
	Up bool `json:"up"`
	// Replaces is when a lost node's places are given away, in cluster time.
	Replaces time.Time `json:"replaces,omitzero"`
	Leads    int       `json:"leads"`
	Votes    int       `json:"votes"`
	Learns   int       `json:"learns"`
	Busy     Load      `json:"load"`
}

// ShardStatus is a shard with its replicas.
type ShardStatus struct {
	Shard
	// Leader is the node that leads, or "" when nobody does.
	Leader string `json:"leader"`
	// Preferred is the node that should lead.
	Preferred string `json:"preferred"`
	// Replicas are in raft's configuration, voters first.
	Replicas []Standing `json:"replicas"`
	// Alive is how many voters answer.
	Alive int `json:"alive"`
}

// MoveStatus is a move with what it needs now.
type MoveStatus struct {
	Move
	Step Step `json:"step"`
}

// SplitStatus is a split with what it waits for; "" while it goes on.
type SplitStatus struct {
	Split
	Waits string `json:"waits,omitempty"`
}

// MergeStatus is a merge with what it waits for; "" while it goes on.
type MergeStatus struct {
	Merge
	Waits string `json:"waits,omitempty"`
}

// Describe makes the status of a placement. Groups are what the shards' leaders say; a
// shard without one is shown as the placement has it.
func Describe(p Placement, nodes []Node, groups []Group, settings Settings, now time.Time) Status {
	d := Plan(p, nodes, settings, now)
	s := Status{
		At: now, Version: p.Version, Replicas: settings.Replicas(), Settled: len(p.Moves)+len(d.New)+len(p.Splits)+len(p.Merges) == 0,
		// Empty lists, and not null, for scripts.
		Blocked: append([]Blocked{}, d.Blocked...), Moves: []MoveStatus{},
	}
	leads := map[string]int{}
	for _, shard := range p.Shards {
		g := groupOf(p, groups, shard.ID)
		leads[g.Leader.Node]++
		s.Shards = append(s.Shards, ShardStatus{
			Shard: shard, Leader: g.Leader.Node, Preferred: p.Leader(shard.ID),
			Replicas: standings(g, nodes), Alive: viewGroup(g, nodes).alive,
		})
		if m, under := p.MoveOf(shard.ID); under {
			s.Moves = append(s.Moves, MoveStatus{m, m.Next(g, nodes)})
		}
	}
	slices.SortFunc(s.Moves, func(a, b MoveStatus) int { return cmp.Compare(a.ID, b.ID) })
	for _, n := range sortedNodes(nodes) {
		node := NodeStatus{Node: n, Up: !n.Down, Leads: leads[n.ID], Busy: n.Load}
		if n.State == Lost {
			node.Replaces = n.Since.Add(settings.withDefaults().Grace)
		}
		for _, r := range p.Holds(n.Server()) {
			if r.Role == Voter {
				node.Votes++
			} else {
				node.Learns++
			}
		}
		s.Nodes = append(s.Nodes, node)
	}
	for _, split := range p.Splits {
		s.Splits = append(s.Splits, SplitStatus{split, groupOf(p, groups, split.Shard).SplitWaits})
	}
	for _, merge := range p.Merges {
		s.Merges = append(s.Merges, MergeStatus{merge, cmp.Or(groupOf(p, groups, merge.Shard).SplitWaits, groupOf(p, groups, merge.Into).SplitWaits)})
	}
	s.Problems = s.problems()
	if id, reason := p.DueSplit(groups, nodes, settings); reason != "" {
		s.Problems = append(s.Problems, Problem{Severity: Note, Shards: []ShardID{id}, Text: fmt.Sprintf(
			"shard %d is due to be split: %s. Run: vertebra cluster split %d", id, reason, id)})
	}
	s.Healthy = isHealthy(s.Problems)
	return s
}

// MayChange reports whether what is blocked now may go on without an operator: moves are under way, or a node other than
// the given one could take replicas if it answered or had room.
func (s Status) MayChange(without string) bool {
	return !s.Settled || slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool {
		return n.ID != without && (n.State == Lost || n.State == Active && !(n.Up && !n.Busy.ReadOnly))
	})
}

// groupOf is what is known of a shard's group: what its leader says, or else what the
// placement has.
func groupOf(p Placement, groups []Group, shard ShardID) Group {
	i := slices.IndexFunc(groups, func(g Group) bool { return g.Shard == shard })
	if i < 0 {
		return Group{Shard: shard, Servers: p.ReplicasOf(shard)}
	}
	return groups[i]
}

// Voters counts the voters of the shard.
func (s ShardStatus) Voters() int { return len(s.with(Voter)) }

func (s ShardStatus) with(role Role) (found []Standing) {
	for _, r := range s.Replicas {
		if r.Role == role {
			found = append(found, r)
		}
	}
	return found
}

// served: a leader that answers has a majority. What lacks either takes no writes.
func (s ShardStatus) served() bool {
	led := slices.ContainsFunc(s.Replicas, func(r Standing) bool { return r.Node == s.Leader && r.Up && r.Role == Voter })
	return led && s.Alive >= majority(s.Voters())
}

// Node returns a node by its id.
func (s Status) Node(id string) (NodeStatus, bool) {
	i := slices.IndexFunc(s.Nodes, func(n NodeStatus) bool { return n.ID == id })
	if i < 0 {
		return NodeStatus{}, false
	}
	return s.Nodes[i], true
}

// Shard returns a shard by its id.
func (s Status) Shard(id ShardID) (ShardStatus, bool) {
	i := slices.IndexFunc(s.Shards, func(s ShardStatus) bool { return s.ID == id })
	if i < 0 {
		return ShardStatus{}, false
	}
	return s.Shards[i], true
}

// Held lists the shards of which a node holds a replica that another must get before it
// can go. That it follows a shard that is everywhere binds nobody.
func (s Status) Held(node string) (held []ShardID) {
	for _, shard := range s.Shards {
		if slices.ContainsFunc(shard.Replicas, func(r Standing) bool {
			return r.Node == node && (r.Role == Voter || !shard.Everywhere)
		}) {
			held = append(held, shard.ID)
		}
	}
	return held
}

// Loss is what the end of a node means for one shard that it votes for.
type Loss struct {
	Shard ShardID `json:"shard"`
	// Alive of Voters answer without the node.
	Alive  int `json:"alive"`
	Voters int `json:"voters"`
	// Stops: those that answer are no majority, so the shard takes no writes, and nobody can
	// be put in the node's place. With Alive 0 what was written is gone as well.
	Stops bool `json:"stops"`
}

// Losses says what is lost if a node never comes back. Voters that do not answer now
// are not counted on.
func (s Status) Losses(node string) (losses []Loss) {
	for _, shard := range s.Shards {
		voters, alive := shard.with(Voter), 0
		for _, r := range voters {
			if r.Up && r.Node != node {
				alive++
			}
		}
		if slices.ContainsFunc(voters, func(r Standing) bool { return r.Node == node }) {
			losses = append(losses, Loss{shard.ID, alive, len(voters), alive < majority(len(voters))})
		}
	}
	return losses
}
