package placement

import (
	"maps"
	"slices"
	"time"
)

// Move is a pending change that adds, removes or replaces one replica of a shard. Progress is not recorded here but
// derived from the raft configuration.
type Move struct {
	ID    uint64  `json:"id"`
	Shard ShardID `json:"shard"`
	// Add, if set, is the server that gains a replica.
	Add Server `json:"add,omitzero"`
	// As is the final role of Add.
	As Role `json:"as,omitempty"`
	// Remove, if set, is the server that loses its replica.
	Remove Server `json:"remove,omitzero"`
	// Demote keeps Remove as a learner.
	Demote bool `json:"demote,omitempty"`
	// Keep means that Add was a learner before the move, and stays one if the move is abandoned.
	Keep bool `json:"keep,omitempty"`
	// Reason is shown to operators.
	Reason string `json:"reason"`
	// Abandoned rolls the move back: Add is removed unless it already has its final role. An abandoned move ends rather
	// than wait for a node.
	Abandoned bool `json:"abandoned,omitempty"`
	// Started is when the move was planned, in cluster time.
	Started time.Time `json:"started"`
}

// OperatorReason is the reason of a move that an operator has requested.
const OperatorReason = "asked for"

// IsRequested reports whether an operator has requested the move, and it has not been abandoned since.
func (m Move) IsRequested() bool { return m.Reason == OperatorReason && !m.Abandoned }

// Group is the state of a shard's raft group as reported by its leader.
type Group struct {
	Shard ShardID
	// Index is the log index of the configuration in Servers.
	Index   uint64
	Servers []Replica
	Leader  Server
	// CaughtUp lists the servers that can be promoted or given leadership without stalling writes.
	CaughtUp []Server
	// Behind lists the voters that may not have received this configuration. They do not vote for a candidate that is
	// not a voter in their own configuration.
	Behind []Server
	// Lag holds, for each voter that is at least BriefLag behind, the age of the oldest entry that it has not stored.
	Lag map[Server]time.Duration `json:",omitempty"`
	// Holding lists the servers that still have data of the shard, whether or not they are members.
	Holding []Server
	// Bytes is a recent estimate of the shard's size on the leader's disk, taken in Generation.
	Generation uint32 `json:",omitempty"`
	Bytes      uint64 `json:",omitempty"`
	// SplitWaits, if set, explains why a split or merge of the shard is waiting.
	SplitWaits string `json:",omitempty"`
	// Changed is the highest log index at which the shard may have changed. It stops advancing once the shard is
	// frozen.
	Changed uint64 `json:",omitempty"`
}

// StepKind identifies the action of a [Step].
type StepKind string

// The steps of a move. All are idempotent.
const (
	// AddLearner has the server erase any leftover data and open an empty replica, then adds it as a learner.
	AddLearner StepKind = "add learner"
	// CatchUp waits until the learner is nearly up to date.
	CatchUp StepKind = "catch up"
	// Promote makes the learner a voter.
	Promote StepKind = "promote"
	// HandOver transfers leadership away from a voter that is about to leave.
	HandOver StepKind = "hand over"
	// Demote makes the voter a learner.
	Demote StepKind = "demote"
	// Remove removes the server from the group.
	Remove StepKind = "remove"
	// Release waits until the server has erased its replica.
	Release StepKind = "release"
	// Hold waits for nodes to recover, because the next step could lose the quorum or the new server is down.
	Hold StepKind = "hold"
	// Done means that the move is complete and can be deleted.
	Done StepKind = "done"
)

// Step is the next action of a move.
type Step struct {
	Kind StepKind `json:"kind"`
	// Server is the target of the action.
	Server Server `json:"server,omitzero"`
}

// Next returns the next step of the move. The step depends only on g and nodes, so any node can recompute it at any
// time.
//
// A dead voter is removed before its successor is promoted, and a live voter afterwards. Take live voters a and b and a
// dead voter c. Promoting d first raises the quorum to three, so a failure of d would stop the shard. Removing c first
// keeps the quorum at two.
//
// Unless a live voter is leaving, a voter with a stale configuration is treated as dead. The move waits for it only if
// the others have no quorum without it, or if a promotion would make the number of voters even, which raises the quorum
// without tolerating more failures.
func (m Move) Next(g Group, nodes []Node) Step {
	v := viewGroup(g, nodes)
	step := m.next(v)
	if step.Kind == Hold && !v.live[m.Remove] {
		without := v // treats voters with a stale configuration as dead
		without.live = maps.Clone(v.live)
		for _, s := range g.Behind {
			if without.live[s] {
				without.live[s] = false
				without.alive--
			}
		}
		if next := m.next(without); next.Kind != Hold && (next.Kind != Promote || v.voters%2 == 0) {
			step = next
		}
	}
	if m.Abandoned && step.Kind == Hold {
		return Step{Kind: Done}
	}
	return step
}

func (m Move) next(v groupView) Step {
	switch {
	case m.Add == Server{}:
		return m.retire(v)
	case v.role(m.Add) == m.As:
		// Remove the old replica next. If the new voter has died and the old one is still live, roll back instead.
		switch {
		case m.As == Voter && !v.live[m.Add] && v.role(m.Remove) == Voter && v.live[m.Remove]:
			return v.leave(m.Add, Remove)
		case m.As == Learner && v.live[m.Add] && !v.caughtUp(m.Add):
			return Step{CatchUp, m.Add}
		default:
			return m.retire(v)
		}
	case m.Abandoned && v.role(m.Add) == Learner && !m.Keep:
		return v.leave(m.Add, Remove) // added by this move, and not yet part of any quorum
	case m.Abandoned:
		return m.end(v, m.Add)
	case !v.live[m.Add]:
		return Step{Hold, m.Add} // keep the copied data across a restart; Plan times the move out
	default:
		return m.advance(v)
	}
}

// advance returns the next step towards giving Add its final role.
func (m Move) advance(v groupView) Step {
	switch {
	case v.role(m.Add) == "":
		return Step{AddLearner, m.Add}
	case !v.caughtUp(m.Add):
		return Step{CatchUp, m.Add}
	case v.role(m.Remove) == Voter && !v.live[m.Remove]:
		return m.retire(v)
	case !v.survivesPromotion():
		return Step{Hold, m.Add}
	}
	if late, found := v.staleVoter(m.Remove); found {
		return Step{Hold, late}
	}
	return Step{Promote, m.Add}
}

// retire returns the next step towards removing or demoting the old replica.
func (m Move) retire(v groupView) Step {
	if v.role(m.Remove) == "" {
		return m.end(v, m.Remove)
	}
	if m.Demote {
		if v.role(m.Remove) == Learner {
			return Step{Kind: Done}
		}
		return v.leave(m.Remove, Demote)
	}
	return v.leave(m.Remove, Remove)
}

// end finishes the move, after waiting for the departed server to erase its data if it is live.
func (m Move) end(v groupView, left Server) Step {
	if v.role(left) == "" && v.live[left] && slices.Contains(v.group.Holding, left) {
		return Step{Release, left}
	}
	return Step{Kind: Done}
}

// groupView combines a group with the health of its servers.
type groupView struct {
	group         Group
	live, full    map[Server]bool
	voters, alive int
}

func viewGroup(g Group, nodes []Node) groupView {
	v := groupView{group: g, live: map[Server]bool{}, full: map[Server]bool{}}
	for _, n := range nodes {
		v.live[n.Server()], v.full[n.Server()] = n.live(), n.Load.ReadOnly
	}
	for _, r := range g.Servers {
		if r.Role == Voter {
			v.voters++
			if v.live[r.Server] {
				v.alive++
			}
		}
	}
	return v
}

func (v groupView) role(s Server) Role {
	for _, r := range v.group.Servers {
		if r.Server == s {
			return r.Role
		}
	}
	return ""
}

func (v groupView) caughtUp(s Server) bool { return slices.Contains(v.group.CaughtUp, s) }

func majority(voters int) int { return voters/2 + 1 }

// survivesPromotion reports whether a quorum would remain if a voter were added and a node of the move then failed. A
// group with one voter cannot grow without that risk, so it is exempt.
func (v groupView) survivesPromotion() bool {
	return v.alive >= majority(v.voters+1) || v.voters == 1 && v.alive == 1
}

// leave returns the step that removes or demotes s, or the wait or leadership transfer that must come first.
func (v groupView) leave(s Server, kind StepKind) Step {
	votes := v.role(s) == Voter
	if votes && !v.survivesLeaving(s) {
		return Step{Hold, s}
	}
	if late, found := v.staleVoter(s); votes && found {
		return Step{Hold, late}
	}
	if votes && v.stores(s) && !v.commitsAfterLeaving(s) {
		return Step{Hold, s}
	}
	if v.group.Leader == s {
		return Step{HandOver, s}
	}
	return Step{kind, s}
}

// staleVoter returns a voter that must receive the latest configuration before the voters change again. The leaving
// voter, but, is exempt.
//
// A voter does not vote for a candidate that its own configuration lacks. If the leader of three voters failed, the
// survivors could be a stale voter and a new one with a longer log, and neither could ever be elected.
//
// A voter with a full disk is exempt too: it may stay behind for long, and moves may be the way to free its disk.
func (v groupView) staleVoter(but Server) (Server, bool) {
	for _, s := range v.group.Behind {
		if s != but && (v.live[s] || v.live[but]) && !v.full[s] {
			return s, true
		}
	}
	return Server{}, false
}

// redirectToDraining redirects a move that is waiting for a stale, draining voter so that it removes that voter, which needs no
// current configuration to leave. A shard has one move at a time, so the drain and the move could otherwise both wait
// forever. Replacing a dead voter takes priority.
func (m *Move) redirectToDraining(g Group, nodes []Node, everywhere bool) {
	v, step := viewGroup(g, nodes), m.Next(g, nodes)
	if step.Kind != Hold || step.Server == m.Add || step.Server == m.Remove || v.alive < v.voters {
		return
	}
	if slices.ContainsFunc(nodes, func(n Node) bool { return n.Server() == step.Server && n.State == Draining }) {
		m.Remove, m.Demote, m.Reason = step.Server, everywhere, "draining "+step.Server.Node
	}
}

// survivesLeaving reports whether the group has a live quorum both before and after s leaves.
func (v groupView) survivesLeaving(s Server) bool {
	stay := v.alive
	if v.live[s] {
		stay--
	}
	return v.voters > 1 && v.alive >= majority(v.voters) && stay >= majority(v.voters-1)
}

// stores reports whether a voter is live and keeps up with its leader.
func (v groupView) stores(s Server) bool { return v.live[s] && v.group.Lag[s] < lastingLag }

// commitsAfterLeaving reports whether the voters that keep up are a quorum once s has left. A cut link shows as lag.
func (v groupView) commitsAfterLeaving(s Server) bool {
	var usable []string
	for _, r := range v.group.Servers {
		if r.Role == Voter && r.Server != s && v.stores(r.Server) {
			usable = append(usable, r.Server.Node)
		}
	}
	return hasQuorum(usable, v.voters-1, func(string, string) bool { return true })
}

// Observe returns p updated with a group leader's report. It adopts the raft configuration, which is authoritative, and
// deletes a finished move. It ignores a report older than the stored configuration.
func (p Placement) Observe(g Group, nodes []Node) (_ Placement, changed bool) {
	i := slices.IndexFunc(p.Shards, func(s Shard) bool { return s.ID == g.Shard })
	if i < 0 || g.Index < p.Shards[i].Configured {
		return p, false
	}
	var reported []Replica
	for _, r := range g.Servers {
		reported = append(reported, Replica{g.Shard, r.Server, r.Role})
	}
	slices.SortFunc(reported, compareReplicas)
	if _, moving := p.MoveOf(g.Shard); !moving && !p.Shards[i].Unobserved() && slices.Equal(reported, p.ReplicasOf(g.Shard)) {
		return p, false // the usual case, which must not cost a copy of the placement for each shard
	}
	next := p.clone()
	next.Shards[i].Configured = g.Index
	next.Replicas = slices.DeleteFunc(next.Replicas, func(r Replica) bool { return r.Shard == g.Shard })
	next.Replicas = append(next.Replicas, reported...)
	slices.SortFunc(next.Replicas, compareReplicas)
	next.Moves = slices.DeleteFunc(next.Moves, func(m Move) bool {
		return m.Shard == g.Shard && m.Next(g, nodes).Kind == Done
	})
	for j := range next.Moves {
		if m := &next.Moves[j]; m.Shard == g.Shard {
			m.redirectToDraining(g, nodes, p.Shards[i].Everywhere)
		}
	}
	if slices.Equal(next.Replicas, p.Replicas) && slices.Equal(next.Moves, p.Moves) && !p.Shards[i].Unobserved() {
		return p, false // a newer index alone is not worth a write
	}
	next.Version++
	return next, true
}
