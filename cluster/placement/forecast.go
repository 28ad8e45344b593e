package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Intent is a change that an operator wants to preview.
type Intent struct {
	// Verb is the command of `vertebra cluster`: add, drain or remove for Node or DataCentre; move, cancel, transfer, split
	// or merge for Shard; replicas; or maintenance. The removal of a node is previewed as if it were permitted.
	Verb  string
	Node  string
	Shard ShardID
	// With is the other shard of a merge.
	With ShardID
	// From and To are nodes. A move has one of them or both, a transfer has To.
	From, To string
	// If set, DataCentre applies the change to all of its nodes. ReadOnly adds it as a read-only data centre.
	DataCentre string
	ReadOnly   bool
	// Window is the length of a maintenance window. Zero closes the window.
	Window time.Duration
	// Replicas is the new number of voters per shard.
	Replicas int
}

// Forecast is the predicted result of planning, assuming that no node changes state.
type Forecast struct {
	// Moves lists the moves that have not started yet, in planning order.
	Moves []Move
	// Blocked lists the required changes that would remain impossible.
	Blocked []Blocked
	// Split is the split that would start, if any.
	Split Split
	// Merge is the merge that would start, if any.
	Merge Merge
	// Warnings names each data centre whose loss would stop a shard after the moves.
	Warnings []string
	// If set, Waits says which of the moves would be held, and for which nodes.
	Waits string
	// Cancelled is the move that would be given up, if any.
	Cancelled Move
}

// Simulate plans to completion, as if the pending moves, the requested moves and all later ones succeeded instantly.
// [Plan] uses the same rules but issues a few moves at a time, so it may pair shards and nodes differently.
func Simulate(p Placement, nodes []Node, settings Settings, now time.Time, asked ...Move) Forecast {
	d, moves := simulate(p, nodes, settings, now, asked)
	return Forecast{Moves: moves, Blocked: d.unmet(), Warnings: d.criticalCentres(), Waits: waits(p, nodes, moves)}
}

// waits describes the moves that would be held while the unreachable nodes stay so. It returns "" if there are none.
func waits(p Placement, nodes []Node, moves []Move) string {
	if !slices.ContainsFunc(nodes, func(n Node) bool { return !n.live() }) {
		return ""
	}
	groups, held, awaited := map[ShardID]*Group{}, map[ShardID]bool{}, map[string]bool{}
	live := viewGroup(Group{}, nodes).live
	for _, m := range moves {
		g := groups[m.Shard]
		if g == nil {
			g = &Group{Shard: m.Shard, Servers: slices.Clone(p.ReplicasOf(m.Shard))}
			groups[m.Shard] = g
		}
		servers := []Server{m.Add}
		for _, r := range g.Servers {
			servers = append(servers, r.Server)
		}
		down := slices.DeleteFunc(servers, func(s Server) bool { return s == Server{} || live[s] })
		if held[m.Shard] || m.rehearse(g, nodes) || len(down) == 0 {
			continue
		}
		held[m.Shard] = true
		for _, s := range down {
			awaited[s.Node] = true
		}
	}
	if len(held) == 0 {
		return ""
	}
	return fmt.Sprintf("in %s, the move has to wait for %s to respond again, because going on could cost a majority",
		count(len(held), "shard"), strings.Join(slices.Sorted(maps.Keys(awaited)), " and "))
}

// rehearse applies the steps of a move to g, as if every live server kept up at once. It returns false if the move is
// held before its end.
func (m Move) rehearse(g *Group, nodes []Node) bool {
	live := viewGroup(*g, nodes).live
	const maxSteps = 8 // more than any move has
	for range maxSteps {
		step := m.Next(*g, nodes)
		role := Learner
		switch step.Kind {
		case Promote:
			role = Voter
		case AddLearner, Demote, Remove:
		case CatchUp:
			g.CaughtUp = append(g.CaughtUp, step.Server)
			continue
		default:
			return step.Kind != Hold
		}
		g.Servers = slices.DeleteFunc(g.Servers, func(r Replica) bool { return r.Server == step.Server })
		if step.Kind != Remove {
			g.Servers = append(g.Servers, Replica{g.Shard, step.Server, role})
		}
		// An unreachable voter misses each new configuration.
		g.Behind = nil
		for _, r := range g.Servers {
			if r.Role == Voter && !live[r.Server] {
				g.Behind = append(g.Behind, r.Server)
			}
		}
	}
	return true
}

// simulate returns the final draft of [Simulate], and the moves that have not started yet.
func simulate(p Placement, nodes []Node, settings Settings, now time.Time, asked []Move) (*draft, []Move) {
	d := newDraft(p.Shards, p.Replicas, nodes, settings, now)
	d.merges = p.Merges
	for _, m := range append(p.clone().Moves, asked...) {
		if !m.Abandoned {
			d.apply(m.change())
		}
	}
	moves := asked
	// Planning converges. The bound only stops a bug in the rules from looping forever.
	for c, ok := d.next(); ok && len(moves) <= len(p.Shards)*len(nodes); c, ok = d.after(c) {
		moves = append(moves, Move{Shard: c.shard, Add: c.add, As: c.as, Remove: c.remove, Reason: c.reason})
		d.apply(c)
	}
	return d, moves
}

// after returns the change that follows c, which has been applied. A balancing move hardly ever makes another change
// necessary, so the other rules wait until balancing has ended.
func (d *draft) after(c change) (change, bool) {
	if c.reason == balanceReason {
		if next, ok := d.resume(); ok {
			return next, true
		}
	}
	return d.next()
}
