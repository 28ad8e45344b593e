package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Status describes a cluster for operators. It marshals to JSON for scripts.
type Status struct {
	// At is the cluster time of the report.
	At time.Time `json:"at"`
	// From, if set, is the reporting node. Partitioned nodes have different views of the cluster.
	From    string        `json:"from,omitempty"`
	Version uint64        `json:"placementVersion"`
	Nodes   []NodeStatus  `json:"nodes"`
	Shards  []ShardStatus `json:"shards"`
	Moves   []MoveStatus  `json:"moves"`
	Splits  []SplitStatus `json:"splits,omitempty"`
	Merges  []MergeStatus `json:"merges,omitempty"`
	// Copies lists the replicas that are receiving a snapshot or catching up after one, sorted by shard.
	Copies []Copy `json:"copies,omitempty"`
	// Links lists the links between running nodes that are down, cut, narrow or slow.
	Links []LinkStatus `json:"links,omitempty"`
	// Backlogs lists the background work that waits on the reachable nodes, sorted by kind.
	Backlogs []Backlog `json:"backlogs,omitempty"`
	// Replicas is the desired number of voters per shard.
	Replicas int       `json:"replicas"`
	Blocked  []Blocked `json:"blocked"`
	// Problems is sorted by decreasing severity.
	Problems []Problem `json:"problems"`
	// Healthy means that every shard accepts writes and has its full fault tolerance, and that every node with a
	// replica is reachable and writable. With three or more voters per shard, any one node can then be stopped.
	Healthy bool `json:"healthy"`
	// Settled means that no move, split or merge is in progress and no move is due.
	Settled bool `json:"settled"`
	// ReadOnlyCentres lists the data centres whose replicas do not vote.
	ReadOnlyCentres []string `json:"readOnlyCentres,omitempty"`
	// MaintenanceUntil is the end of the maintenance window, if one is open.
	MaintenanceUntil time.Time `json:"maintenanceUntil,omitzero"`
	// Backups is nil if the node does not report on backups.
	Backups *Backups `json:"backups,omitempty"`
}

// NodeStatus is a node with its health and replica counts.
type NodeStatus struct {
	Node
	Up bool `json:"up"`
	// ReplaceAt is the cluster time at which a lost node's replicas will be replaced. It is zero if no other node can
	// take any of them.
	ReplaceAt time.Time `json:"replaces,omitzero"`
	Leads     int       `json:"leads"`
	Votes     int       `json:"votes"`
	Learns    int       `json:"learns"`
	Busy      Load      `json:"load"`
	// Irreplaceable is the number of a lost node's replicas that no other node can take.
	Irreplaceable int `json:"irreplaceable,omitempty"`
	// StalledSeconds, if set, is how long the node has been waiting for its disk.
	StalledSeconds float64 `json:"stalledSeconds,omitempty"`
	// CatchingUp means that the node is not ready because it has been behind since it started.
	CatchingUp bool `json:"catchingUp,omitempty"`
	// DeclinesLeases means that the node is set to hold no read lease.
	DeclinesLeases bool `json:"declinesLeases,omitempty"`
	// CannotDial lists the nodes to which a new connection from this one fails, although the old one works.
	CannotDial []string `json:"cannotDial,omitempty"`
	// If set, Unsteady is the reason why other nodes avoid this one.
	Unsteady Symptom `json:"unsteady,omitempty"`
}

// ShardStatus is a shard with its replicas.
type ShardStatus struct {
	Shard
	// Leader is the leader's node ID, or "" if there is no leader.
	Leader string `json:"leader"`
	// Preferred is the node that should lead.
	Preferred string `json:"preferred"`
	// Replicas lists the members of the raft configuration, voters first.
	Replicas []ReplicaStatus `json:"replicas"`
	// Alive is the number of reachable voters.
	Alive int `json:"alive"`
}

// MoveStatus is a move with its next step.
type MoveStatus struct {
	Move
	Step Step `json:"step"`
}

// SplitStatus is a split with the reason why it is waiting, if it is.
type SplitStatus struct {
	Split
	Waits string `json:"waits,omitempty"`
}

// MergeStatus is a merge with the reason why it is waiting, if it is.
type MergeStatus struct {
	Merge
	Waits string `json:"waits,omitempty"`
}

// Describe builds the cluster status. groups holds the reports of the shard leaders; a shard without a report is
// described from p.
func Describe(p Placement, nodes []Node, groups []Group, settings Settings, now time.Time) Status {
	d := Plan(p, nodes, settings, now)
	s := Status{
		At: now, Version: p.Version, Replicas: settings.Replicas(), Settled: len(p.Moves)+len(d.New)+len(p.Splits)+len(p.Merges) == 0,
		// Scripts expect empty JSON arrays rather than null.
		Blocked: append([]Blocked{}, d.Blocked...), Moves: []MoveStatus{},
	}
	s.ReadOnlyCentres = settings.ReadingCentres
	if now.Before(settings.MaintenanceUntil) {
		s.MaintenanceUntil = settings.MaintenanceUntil
	}
	leads := map[string]int{}
	for _, shard := range p.Shards {
		g := groupOf(p, groups, shard.ID)
		leads[g.Leader.Node]++
		s.Shards = append(s.Shards, ShardStatus{
			Shard: shard, Leader: g.Leader.Node, Preferred: p.Leader(shard.ID),
			Replicas: replicaStatuses(g, nodes), Alive: viewGroup(g, nodes).alive,
		})
		if m, under := p.MoveOf(shard.ID); under {
			s.Moves = append(s.Moves, MoveStatus{m, m.Next(g, nodes)})
		}
	}
	slices.SortFunc(s.Moves, func(a, b MoveStatus) int { return cmp.Compare(a.ID, b.ID) })
	stuck := irreplaceable(p, nodes, settings)
	for _, n := range sortedNodes(nodes) {
		node := NodeStatus{Node: n, Up: !n.Down, Leads: leads[n.ID], Busy: n.Load, Unsteady: settings.Blame.symptom(n.ID)}
		if n.State == Lost {
			node.Irreplaceable = stuck[n.Server()]
			if node.Irreplaceable == 0 || node.Irreplaceable < len(s.ShardsToDrain(n.ID)) {
				node.ReplaceAt = settings.replaceAt(n)
			}
		}
		for _, r := range p.ReplicasOn(n.Server()) {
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
	s.Problems = append(s.problems(), s.unsteadyProblems(settings.Blame)...)
	s.Problems = append(s.Problems, spaceProblems(p, nodes, settings)...)
	if id, reason := p.DueSplit(groups, nodes, settings); reason != "" {
		s.Problems = append(s.Problems, Problem{Severity: Note, Shards: []ShardID{id}, Text: fmt.Sprintf(
			"shard %d is due to be split: %s. Run: vertebra cluster split %d", id, reason, id)})
	}
	s.Healthy = isHealthy(s.Problems)
	return s
}

// MayChange reports whether a blocked change might proceed without operator action: either the cluster has not settled,
// or a node other than without could accept replicas once it is reachable and has disk space.
func (s Status) MayChange(without string) bool {
	return !s.Settled || slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool {
		return n.ID != without && (n.State == Lost || n.State == Active && !(n.Up && !n.Busy.ReadOnly))
	})
}

// groupOf returns the leader's report for a shard, falling back to the replicas in p.
func groupOf(p Placement, groups []Group, shard ShardID) Group {
	i := slices.IndexFunc(groups, func(g Group) bool { return g.Shard == shard })
	if i < 0 {
		return Group{Shard: shard, Servers: p.ReplicasOf(shard)}
	}
	return groups[i]
}

// Voters counts the voters of the shard.
func (s ShardStatus) Voters() int { return len(s.with(Voter)) }

func (s ShardStatus) with(role Role) (found []ReplicaStatus) {
	for _, r := range s.Replicas {
		if r.Role == role {
			found = append(found, r)
		}
	}
	return found
}

// acceptsWrites reports whether the shard can accept writes, which needs a live leader and a live quorum.
func (s ShardStatus) acceptsWrites() bool {
	led := slices.ContainsFunc(s.Replicas, func(r ReplicaStatus) bool { return r.Node == s.Leader && r.Up && r.Role == Voter })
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

// DataCentres returns the sorted names of the data centres that have members or are read-only.
func (s Status) DataCentres() []string {
	names := slices.Clone(s.ReadOnlyCentres)
	for _, n := range s.Members() {
		names = append(names, n.DataCentre)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Shard returns a shard by its id.
func (s Status) Shard(id ShardID) (ShardStatus, bool) {
	i := slices.IndexFunc(s.Shards, func(s ShardStatus) bool { return s.ID == id })
	if i < 0 {
		return ShardStatus{}, false
	}
	return s.Shards[i], true
}

// ShardsToDrain lists the shards that must be moved off a node before it can be removed. Learners of Everywhere shards do not
// count.
func (s Status) ShardsToDrain(node string) (held []ShardID) {
	for _, shard := range s.Shards {
		if slices.ContainsFunc(shard.Replicas, func(r ReplicaStatus) bool {
			return r.Node == node && (r.Role == Voter || !shard.Everywhere)
		}) {
			held = append(held, shard.ID)
		}
	}
	return held
}
