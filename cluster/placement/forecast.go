package placement

import "time"

// Intent is a change that an operator wants to preview.
type Intent struct {
	// Verb is the command of `vertebra cluster`: add, drain or remove for Node or DataCentre; move, transfer, split or
	// merge for Shard; replicas; or maintenance. The removal of a node is previewed as if it were permitted.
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
}

// Simulate plans to completion, as if the pending moves, the requested moves and all later ones succeeded instantly.
// [Plan] uses the same rules but issues a few moves at a time, so it may pair shards and nodes differently.
func Simulate(p Placement, nodes []Node, settings Settings, now time.Time, asked ...Move) Forecast {
	d, moves := simulate(p, nodes, settings, now, asked)
	return Forecast{Moves: moves, Blocked: d.unmet(), Warnings: d.criticalCentres()}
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
