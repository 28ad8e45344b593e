package placement

import (
	"iter"
	"maps"
	"slices"
)

// spread moves a voter out of a data centre that has at least two more of the shard's voters than another eligible data
// centre.
func (d *draft) spread() (change, bool) {
	for _, s := range d.movable() {
		if !d.healthy(s.ID, Server{}) {
			continue
		}
		for _, server := range d.serversWithRole(s.ID, Voter) {
			if d.votersInCentre(s.ID, d.centre(server), server) == 0 {
				continue // no data centre can have fewer
			}
			n, found := d.target(s, server)
			if found && d.votersInCentre(s.ID, n.DataCentre, server) < d.votersInCentre(s.ID, d.centre(server), server) {
				return change{shard: s.ID, add: n.Server(), as: Voter, remove: server, reason: "spread over data centres"}, true
			}
		}
	}
	return change{}, false
}

// minRoundedSlots is the size from which a difference of one slot between two shards is put down to rounding.
const minRoundedSlots = 4

// slots returns the number of slots of a data shard.
func (s Shard) slots() int { return int(s.High) - int(s.Low) + 1 }

// weigh returns the weight of a replica of each shard, which is its number of slots. The control group is too small to
// have any. The slots seldom divide evenly, so a shard that is one slot smaller than another gets the same weight:
// evening out that difference would copy a whole shard.
func weigh(shards []Shard, settings Settings) map[ShardID]int {
	sizes := map[int]bool{}
	for _, s := range shards {
		sizes[s.slots()] = true
	}
	weights := make(map[ShardID]int, len(shards))
	for _, s := range shards {
		switch slots := s.slots(); {
		case settings.CountReplicas:
			weights[s.ID] = 1
		case s.Everywhere:
		case slots >= minRoundedSlots && sizes[slots+1]:
			weights[s.ID] = slots + 1
		default:
			weights[s.ID] = slots
		}
	}
	return weights
}

// hop is a possible move of one replica that does not worsen the shard's spread across data centres.
type hop struct {
	shard ShardID
	to    int // index into draft.nodes
}

// rebalance returns the next move that shifts load from the fullest node to an emptier one. This may take a chain of
// moves: given nodes with 3, 2 and 1 replicas, the first may hold no shard that the last can accept. The result is the
// last hop of the shortest chain. Each move shortens the remaining chain, so balancing terminates.
//
// The shards of a chain have the same weight, so that the nodes in its middle end as full as they were. Light shards
// are tried first, because they cannot overshoot as far.
func (d *draft) rebalance(role Role) (change, bool) {
	byWeight := map[int][]Shard{}
	for _, s := range d.movable() {
		isBalanced := d.weight[s.ID] > 0 && (role == Voter || !s.Everywhere)
		if isBalanced {
			byWeight[d.weight[s.ID]] = append(byWeight[d.weight[s.ID]], s)
		}
	}
	var searches []*chainSearch
	for _, weight := range slices.Sorted(maps.Keys(byWeight)) {
		searches = append(searches, &chainSearch{d, role, weight, byWeight[weight], map[int][]hop{}})
	}
	order := make([]int, len(d.nodes))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { // the fullest first
		return d.compareLoad(d.nodes[b], 0, d.nodes[a], 0, role)
	})
	for _, from := range order {
		for _, search := range searches {
			if c, ok := search.findChain(from); ok {
				return c, true
			}
		}
	}
	return change{}, false
}

// chainSearch finds chains of moves among the shards of one weight. It is valid until the draft changes.
type chainSearch struct {
	draft  *draft
	role   Role
	weight int
	shards []Shard
	// hops caches the results of hopsFrom.
	hops map[int][]hop
}

// isEmptier reports whether a, after gaining a replica, would still be less full than b is now.
func (c *chainSearch) isEmptier(a, b Node) bool {
	return c.draft.compareLoad(a, c.weight, b, 0, c.role) < 0
}

// findChain searches breadth-first for a chain of moves from a node to a sufficiently emptier one, and returns the last
// move.
func (c *chainSearch) findChain(from int) (change, bool) {
	d, full := c.draft, c.draft.nodes[from]
	isEnd := func(n Node) bool { return !d.busy[n.ID] && d.serves(n, c.role) && c.isEmptier(n, full) }
	if !slices.ContainsFunc(d.nodes, isEnd) {
		return change{}, false // the usual case, in which the hops are not worth listing
	}
	// emptiest holds, for each node that was reached, the emptiest node of the chain up to it.
	emptiest := map[int]Node{from: full}
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for h := range c.hopsFrom(at) {
			if _, seen := emptiest[h.to]; seen {
				continue
			}
			// If the end became fuller than a node of the chain is now, a later chain could lead back.
			to := d.nodes[h.to]
			if isEnd(to) && d.compareLoad(to, c.weight, emptiest[at], 0, c.role) <= 0 {
				source := d.nodes[at].Server()
				return change{shard: h.shard, add: to.Server(), as: c.role, remove: source, reason: balanceReason}, true
			}
			emptiest[h.to] = emptiest[at]
			if d.compareLoad(to, 0, emptiest[at], 0, c.role) < 0 {
				emptiest[h.to] = to
			}
			queue = append(queue, h.to)
		}
	}
	return change{}, false
}

// balanceReason is the reason of a move that only improves the balance.
const balanceReason = "balance"

// hopsFrom yields one possible move to each node that can take a replica from the given one. The first few usually
// end the search, so it lists them on demand.
func (c *chainSearch) hopsFrom(from int) iter.Seq[hop] {
	if hops, listed := c.hops[from]; listed {
		return slices.Values(hops)
	}
	return func(yield func(hop) bool) {
		d, n := c.draft, c.draft.nodes[from]
		reached := make([]bool, len(d.nodes))
		var hops []hop
		for _, s := range c.shards {
			if d.role(s.ID, n.Server()) != c.role || !d.healthy(s.ID, Server{}) {
				continue
			}
			for to, m := range d.nodes {
				if reached[to] || d.busy[m.ID] || !d.mayTake(m, s, c.role) || !d.preservesSpread(s, n, m, c.role) {
					continue
				}
				reached[to], hops = true, append(hops, hop{s.ID, to})
				if !yield(hop{s.ID, to}) {
					return
				}
			}
		}
		c.hops[from] = hops
	}
}

// preservesSpread reports whether moving a replica from n to m keeps the shard at least as well spread.
func (d *draft) preservesSpread(s Shard, n, m Node, role Role) bool {
	if role == Learner {
		return n.DataCentre == m.DataCentre
	}
	return d.votersInCentre(s.ID, m.DataCentre, n.Server()) <= d.votersInCentre(s.ID, n.DataCentre, n.Server())
}
