package placement

import (
	"cmp"
	"slices"
	"time"
)

// ShardID names a shard; 0 is the control group.
type ShardID uint32

// Shard is a range of slots, both ends included, and the settings of its group.
type Shard struct {
	ID         ShardID `json:"id"`
	Generation uint32  `json:"generation"`
	Low        uint16  `json:"low"`
	High       uint16  `json:"high"`
	// Voters is the desired number of voters; 0 means Settings.Voters.
	Voters int `json:"voters,omitempty"`
	// Everywhere makes every node that is not a voter a learner of the shard. It is set for the control group.
	Everywhere bool `json:"everywhere,omitempty"`
	// Configured is the log index of the last observed raft configuration. Older reports are ignored.
	Configured uint64 `json:"configured,omitempty"`
}

// Role is a replica's role in its raft group.
type Role string

// The roles of a replica.
const (
	// Voter replicas count towards the quorum.
	Voter Role = "voter"
	// Learner replicas receive the log but do not vote.
	Learner Role = "learner"
)

// Replica is one server's copy of a shard.
type Replica struct {
	Shard  ShardID
	Server Server
	Role   Role
}

// Leader names a shard's preferred leader, which need not be its actual leader.
type Leader struct {
	Shard ShardID `json:"shard"`
	Node  string  `json:"node"`
}

// Placement records which servers hold which shards, according to the last observed raft configurations, and the
// changes in progress.
type Placement struct {
	// Version increases with each change.
	Version  uint64
	Shards   []Shard
	Replicas []Replica // sorted by shard, then voters first, then by server
	Leaders  []Leader  // sorted by shard
	Moves    []Move    // sorted by ID
	Splits   []Split   // sorted by new shard
	Merges   []Merge
	// Vacancies lists the votes that abandoned moves removed without replacing them.
	Vacancies []Vacancy
	// Formed is the initial number of data shards, and Retired is the highest ID of an absorbed shard. Both may be 0
	// until the first merge.
	Formed  int
	Retired ShardID
	// NextMove is the id that the next move gets.
	NextMove uint64
}

// Shard returns a shard by its id.
func (p Placement) Shard(id ShardID) (Shard, bool) {
	i := slices.IndexFunc(p.Shards, func(s Shard) bool { return s.ID == id })
	if i < 0 {
		return Shard{}, false
	}
	return p.Shards[i], true
}

// ReplicasOf lists the replicas of a shard, voters first.
func (p Placement) ReplicasOf(id ShardID) []Replica {
	first, _ := slices.BinarySearchFunc(p.Replicas, id, func(r Replica, id ShardID) int { return cmp.Compare(r.Shard, id) })
	end := first
	for end < len(p.Replicas) && p.Replicas[end].Shard == id {
		end++
	}
	return append([]Replica(nil), p.Replicas[first:end]...)
}

// ReplicasOn lists the replicas that a server has.
func (p Placement) ReplicasOn(server Server) (held []Replica) {
	for _, r := range p.Replicas {
		if r.Server == server {
			held = append(held, r)
		}
	}
	return held
}

// Leader returns the node that is preferred as leader of a shard, or "".
func (p Placement) Leader(id ShardID) string {
	i := slices.IndexFunc(p.Leaders, func(l Leader) bool { return l.Shard == id })
	if i < 0 {
		return ""
	}
	return p.Leaders[i].Node
}

// MoveOf returns the shard's pending move, if any.
func (p Placement) MoveOf(id ShardID) (Move, bool) {
	i := slices.IndexFunc(p.Moves, func(m Move) bool { return m.Shard == id })
	if i < 0 {
		return Move{}, false
	}
	return p.Moves[i], true
}

func (p Placement) clone() Placement {
	p.Shards = slices.Clone(p.Shards)
	p.Replicas = slices.Clone(p.Replicas)
	p.Leaders = slices.Clone(p.Leaders)
	p.Moves = slices.Clone(p.Moves)
	p.Splits = slices.Clone(p.Splits)
	p.Merges = slices.Clone(p.Merges)
	return p
}

func compareReplicas(a, b Replica) int {
	return cmp.Or(
		cmp.Compare(a.Shard, b.Shard), -cmp.Compare(a.Role, b.Role),
		cmp.Compare(a.Server.Node, b.Server.Node), cmp.Compare(a.Server.Incarnation, b.Server.Incarnation),
	)
}

// Settings holds the operator's placement options. Zero fields take their defaults.
type Settings struct {
	// Voters is the default number of voters per shard; 0 means 3.
	Voters int `json:"voters,omitempty"`
	// ReadingCentres lists the read-only data centres, which get learners but no voters.
	ReadingCentres []string `json:"readingCentres,omitempty"`
	// LearnersPerCentre is the number of learners per shard in each read-only data centre; 0 means 1.
	LearnersPerCentre int `json:"learnersPerCentre,omitempty"`
	// Moves limits concurrent moves in one data centre; 0 means 2. Repairs may exceed it, to use all of their sources.
	Moves int `json:"moves,omitempty"`
	// MovesPerNode limits concurrent moves to one node; 0 means 1. Repairs may exceed it too.
	MovesPerNode int `json:"movesPerNode,omitempty"`
	// Grace is how long a node may be lost before its replicas are replaced; 0 means ten minutes.
	Grace time.Duration `json:"grace,omitempty"`
	// If set, MaintenanceUntil is the end of a maintenance window, before which no lost node is replaced.
	MaintenanceUntil time.Time `json:"maintenanceUntil,omitzero"`
	// AutoSplit starts recommended splits automatically.
	AutoSplit bool `json:"autoSplit,omitempty"`
	// Origins holds each shard's recent write volume by data centre, in any unit that is consistent within the shard.
	// It is measured, not stored.
	Origins map[ShardID]map[string]float64 `json:"-"`
	// If set, Geography restricts leaders to the voters from which writes are fastest. It is measured, not stored.
	Geography *Geography `json:"-"`
	// Blame holds the unsteady nodes, which lead only if no other voter can. It is measured, not stored.
	Blame Blame `json:"-"`
	// If set, Space keeps replicas from disks that have no room for them. It is measured, not stored.
	Space *Space `json:"-"`
	// CountReplicas gives every replica the same weight, for the placement of a new cluster. It is not stored.
	CountReplicas bool `json:"-"`
	// PinnedLeaders holds the leaders that an operator has recently pinned.
	PinnedLeaders map[ShardID]string `json:"-"`
	// Vacated lists the nodes from which an operator has just moved a replica. Balancing gives them none.
	Vacated []string `json:"-"`
}

// DefaultVoters is the default for Settings.Voters.
const DefaultVoters = 3

// MaxWindow limits a maintenance window, so that a forgotten one does not suspend repairs for good.
const MaxWindow = 72 * time.Hour

const (
	defaultMoves        = 2
	defaultMovesPerNode = 1
	defaultGrace        = 10 * time.Minute
)

// Replicas returns the default number of voters per shard.
func (s Settings) Replicas() int { return cmp.Or(s.Voters, DefaultVoters) }

// replaceAt returns the time at which the replicas of a lost node are replaced.
func (s Settings) replaceAt(lost Node) time.Time {
	at := lost.Since.Add(cmp.Or(s.Grace, defaultGrace))
	if at.Before(s.MaintenanceUntil) {
		return s.MaintenanceUntil
	}
	return at
}

func (s Settings) withDefaults() Settings {
	s.Voters = s.Replicas()
	s.LearnersPerCentre = cmp.Or(s.LearnersPerCentre, 1)
	s.Moves = cmp.Or(s.Moves, defaultMoves)
	s.MovesPerNode = cmp.Or(s.MovesPerNode, defaultMovesPerNode)
	s.Grace = cmp.Or(s.Grace, defaultGrace)
	return s
}
