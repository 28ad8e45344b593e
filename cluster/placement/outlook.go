package placement

import "time"

// Intent is a change that an operator considers.
type Intent struct {
	// Verb is the command of `vertebra cluster`: add or drain for Node, move, transfer, split or merge for Shard.
	Verb  string
	Node  string
	Shard ShardID
	// With is the other shard of a merge.
	With ShardID
	// From and To are nodes. A move has one of them or both, a transfer has To.
	From, To string
}

// Outlook is where planning leads if no node changes meanwhile.
type Outlook struct {
	// Moves are those that are not under way yet, in the order in which they would be planned.
	Moves []Move
	// Blocked is what would still be wanted after them, and cannot be had.
	Blocked []Blocked
	// Split is the one that would begin; zero for other changes.
	Split Split
	// Merge is the one that would begin; zero for other changes.
	Merge Merge
}

// Foresee plans to the end, as if the moves under way, the asked ones and then each further one succeeded at once. Plan decides
// by the same rules, but some moves at a time, so it may pair shards and nodes differently.
func Foresee(p Placement, nodes []Node, settings Settings, now time.Time, asked ...Move) Outlook {
	d := newDraft(p.Shards, p.Replicas, nodes, settings, now)
	d.merges = p.Merges
	for _, m := range append(p.clone().Moves, asked...) {
		if !m.Abandoned {
			d.apply(change{shard: m.Shard, add: m.Add, remove: m.Remove, as: m.As})
		}
	}
	o := Outlook{Moves: asked}
	// Planning ends by itself. The bound keeps a mistake in its rules from holding a core for ever.
	for c, ok := d.next(); ok && len(o.Moves) <= len(p.Shards)*len(nodes); c, ok = d.next() {
		o.Moves = append(o.Moves, Move{Shard: c.shard, Add: c.add, As: c.as, Remove: c.remove, Reason: c.reason})
		d.apply(c)
	}
	o.Blocked = d.unmet()
	return o
}
