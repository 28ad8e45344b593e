package placement

import (
	"maps"
	"slices"
	"time"
)

// Move is one change of a shard's replicas that is under way: a replica added, one
// taken away, or the first in place of the second. It says what shall be; how far it
// has come is read from raft's configuration.
type Move struct {
	ID    uint64  `json:"id"`
	Shard ShardID `json:"shard"`
	// Add is the server that gets a replica, or no server.
	Add Server `json:"add,omitzero"`
	// As is the role that Add ends with.
	As Role `json:"as,omitempty"`
	// Remove is the server that gives its replica up, or no server.
	Remove Server `json:"remove,omitzero"`
	// Demote: Remove stays as a learner.
	Demote bool `json:"demote,omitempty"`
	// Keep: Add followed the shard before the move, and does so still if it is abandoned.
	Keep bool `json:"keep,omitempty"`
	// Reason is shown to operators.
	Reason string `json:"reason"`
	// Abandoned: what was added is taken away again, unless it has arrived. The move is over
	// where it would have to wait for a node.
	Abandoned bool `json:"abandoned,omitempty"`
	// Started is when the move was planned, in cluster time.
	Started time.Time `json:"started"`
}

// Group is what is known of a shard's raft group, as its leader has it.
type Group struct {
	Shard ShardID
	// Index is the log index of the configuration that Servers is.
	Index   uint64
	Servers []Replica
	Leader  Server
	// CaughtUp are the learners that have nearly everything: a promotion of one of them
	// does not make writes wait.
	CaughtUp []Server
	// Behind are the voters that may not have heard yet that Servers are the group's. They elect nobody
	// whom they do not know to have a vote.
	Behind []Server
	// Holding are the servers, in the group or not, that say they still have data of it.
	Holding []Server
	// Bytes is about what the shard's records took on the leader's disk lately, in that Generation.
	Generation uint32 `json:",omitempty"`
	Bytes      uint64 `json:",omitempty"`
	// SplitWaits is what a split or a merge of the shard waits for, if it does.
	SplitWaits string `json:",omitempty"`
	// Changed is the log index up to which the shard may have changed; it stands still once the shard is frozen.
	Changed uint64 `json:",omitempty"`
}

// StepKind is what a step does.
type StepKind string

// The steps of a move. Each may be carried out twice.
const (
	// AddLearner: have the server erase what it may still hold of an earlier stay and open
	// an empty replica, then add it to the group as a learner.
	AddLearner StepKind = "add learner"
	// CatchUp: wait until the learner has nearly everything.
	CatchUp StepKind = "catch up"
	// Promote: make the learner a voter.
	Promote StepKind = "promote"
	// HandOver: the leader is about to leave; another voter must lead first.
	HandOver StepKind = "hand over"
	// Demote: make the voter a learner.
	Demote StepKind = "demote"
	// Remove: take the server out of the group.
	Remove StepKind = "remove"
	// Release: wait until the server has erased its copy.
	Release StepKind = "release"
	// Hold: a step now could cost the shard its majority, or the new server is away; wait
	// for nodes to come back.
	Hold StepKind = "hold"
	// Done: nothing is left to do; the move may be forgotten.
	Done StepKind = "done"
)

// Step is what a move needs now.
type Step struct {
	Kind StepKind `json:"kind"`
	// Server is whom it is done to.
	Server Server `json:"server,omitzero"`
}

// Next returns the step that the move needs now. It depends on the group and the
// nodes alone, so it may be asked again at any time, by anybody.
//
// A dead voter is removed before its successor is promoted, and a live one after:
// with voters a, b and the dead c, promoting d makes a majority of three out of a, b
// and d, and the death of d would lose it; without c first, it would not.
//
// While nobody who is live leaves, a voter that has not heard who votes may as well be dead: it is waited for
// only if the others could not go on without it, or if their number would become even. That asks for one vote more and
// survives no more deaths.
func (m Move) Next(g Group, nodes []Node) Step {
	v := viewGroup(g, nodes)
	step := m.next(v)
	if step.Kind == Hold && !v.live[m.Remove] {
		without := v // as if the voters that have not heard of the last change were dead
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
		// The old replica goes next, unless the new server died while the old one is there: then the new one goes
		// again.
		switch {
		case m.As == Voter && !v.live[m.Add] && v.role(m.Remove) == Voter && v.live[m.Remove]:
			return v.leave(m.Add, Remove)
		case m.As == Learner && v.live[m.Add] && !v.caughtUp(m.Add):
			return Step{CatchUp, m.Add}
		default:
			return m.retire(v)
		}
	case m.Abandoned && v.role(m.Add) == Learner && !m.Keep:
		return v.leave(m.Add, Remove) // the move added it, and no majority counts on it yet
	case m.Abandoned:
		return m.end(v, m.Add)
	case !v.live[m.Add]:
		return Step{Hold, m.Add} // a restart must not cost what was copied; Plan gives up in time
	default:
		return m.advance(v)
	}
}

// advance brings the new replica on its way.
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
	if late, found := v.uninformed(m.Remove); found {
		return Step{Hold, late}
	}
	return Step{Promote, m.Add}
}

// retire takes the old replica away, or makes it a learner.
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

// end waits until a live server has erased what it has no right to hold any more.
func (m Move) end(v groupView, left Server) Step {
	if v.role(left) == "" && v.live[left] && slices.Contains(v.group.Holding, left) {
		return Step{Release, left}
	}
	return Step{Kind: Done}
}

// groupView is a group with what the nodes say about its servers.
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

// survivesPromotion: one more voter, and then the death of a node of the move, leave
// a majority. A lone voter can only grow by taking the risk.
func (v groupView) survivesPromotion() bool {
	return v.alive >= majority(v.voters+1) || v.voters == 1 && v.alive == 1
}

// leave is a step that takes a vote away, if that may be done now.
func (v groupView) leave(s Server, kind StepKind) Step {
	votes := v.role(s) == Voter
	if votes && !v.survivesLeaving(s) {
		return Step{Hold, s}
	}
	if late, found := v.uninformed(s); votes && found {
		return Step{Hold, late}
	}
	if v.group.Leader == s {
		return Step{HandOver, s}
	}
	return Step{kind, s}
}

// uninformed returns a live voter that has to hear of the last change before votes change again; one that leaves
// need not. Raft's voters elect nobody whom they do not know to vote. When the leader died, such a voter could be
// one of two that are left of three, the other one new to it and with a longer log: nobody would ever lead again.
// A voter without room on its disk may hear nothing for long and is not waited for: moves may be what helps it.
func (v groupView) uninformed(but Server) (Server, bool) {
	for _, s := range v.group.Behind {
		if s != but && (v.live[s] || v.live[but]) && !v.full[s] {
			return s, true
		}
	}
	return Server{}, false
}

// relieve has a move that waits for a voter that drains take that one away instead: who leaves need not have heard
// anything. A shard has one move at a time, so the drain would wait for the move, and both for ever if the voter never
// hears. While another voter is dead it is that one's turn.
func (m *Move) relieve(g Group, nodes []Node, everywhere bool) {
	v, step := viewGroup(g, nodes), m.Next(g, nodes)
	if step.Kind != Hold || step.Server == m.Add || step.Server == m.Remove || v.alive < v.voters {
		return
	}
	if slices.ContainsFunc(nodes, func(n Node) bool { return n.Server() == step.Server && n.State == Draining }) {
		m.Remove, m.Demote, m.Reason = step.Server, everywhere, "draining "+step.Server.Node
	}
}

// survivesLeaving: the voters that stay have a live majority, now to agree to the
// change and afterwards without the one that left.
func (v groupView) survivesLeaving(s Server) bool {
	stay := v.alive
	if v.live[s] {
		stay--
	}
	return v.voters > 1 && v.alive >= majority(v.voters) && stay >= majority(v.voters-1)
}

// Observe returns the placement with what a group's leader says about it: raft's
// configuration is the truth, and a move that is done is forgotten. What is older than
// is known changes nothing.
func (p Placement) Observe(g Group, nodes []Node) (_ Placement, changed bool) {
	i := slices.IndexFunc(p.Shards, func(s Shard) bool { return s.ID == g.Shard })
	if i < 0 || g.Index < p.Shards[i].Configured {
		return p, false
	}
	next := p.clone()
	next.Shards[i].Configured = g.Index
	next.Replicas = slices.DeleteFunc(next.Replicas, func(r Replica) bool { return r.Shard == g.Shard })
	for _, r := range g.Servers {
		next.Replicas = append(next.Replicas, Replica{g.Shard, r.Server, r.Role})
	}
	slices.SortFunc(next.Replicas, compareReplicas)
	next.Moves = slices.DeleteFunc(next.Moves, func(m Move) bool {
		return m.Shard == g.Shard && m.Next(g, nodes).Kind == Done
	})
	for j := range next.Moves {
		if m := &next.Moves[j]; m.Shard == g.Shard {
			m.relieve(g, nodes, p.Shards[i].Everywhere)
		}
	}
	if slices.Equal(next.Replicas, p.Replicas) && slices.Equal(next.Moves, p.Moves) && !p.Shards[i].Unobserved() {
		return p, false // a later index of the same servers is not worth a write
	}
	next.Version++
	return next, true
}
