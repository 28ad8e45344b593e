package placement

import "slices"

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

// hop is a possible move of one replica that does not worsen the shard's spread across data centres.
type hop struct {
	shard ShardID
	to    int // index into draft.nodes
}

// rebalance returns the next move that shifts load from the fullest node to an emptier one. This may take a chain of moves:
// given nodes with 3, 2 and 1 replicas, the first may hold no shard that the last can accept. The result is the last
// hop of the shortest chain. Each move shortens the remaining chain, so balancing terminates.
func (d *draft) rebalance(role Role) (change, bool) {
	if d.isLevel(role) {
		return change{}, false
	}
	// hops[i] lists the possible moves away from node i.
	hops := make([][]hop, len(d.nodes))
	for _, s := range d.movable() {
		if !d.healthy(s.ID, Server{}) || role == Learner && s.Everywhere {
			continue
		}
		for from, n := range d.nodes {
			if d.role(s.ID, n.Server()) != role {
				continue
			}
			for to, m := range d.nodes {
				if !d.busy[m.ID] && d.mayTake(m, s, role) && d.preservesSpread(s, n, m, role) {
					hops[from] = append(hops[from], hop{s.ID, to})
				}
			}
		}
	}
	order := make([]int, len(d.nodes))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { // the fullest first
		a1, b1 := d.nodes[a], d.nodes[b]
		return d.count[role][b1.Server()]*a1.capacity() - d.count[role][a1.Server()]*b1.capacity()
	})
	for _, from := range order {
		if c, ok := d.findChain(from, hops, role); ok {
			return c, true
		}
	}
	return change{}, false
}

// isLevel reports whether no node is sufficiently emptier than another, in which case there is no chain to search for.
func (d *draft) isLevel(role Role) bool {
	for _, from := range d.nodes {
		for _, to := range d.nodes {
			if to.acceptsReplicas() && d.isReadOnlyCentre(to.DataCentre) == (role == Learner) && d.isEmptier(to, from, role) {
				return false
			}
		}
	}
	return true
}

// isEmptier reports whether a, after gaining a replica, would still be less full than b is now.
func (d *draft) isEmptier(a, b Node, role Role) bool {
	return (d.count[role][a.Server()]+1)*b.capacity() < d.count[role][b.Server()]*a.capacity()
}

// findChain searches breadth-first for a chain of moves from a node to a sufficiently emptier one, and returns the last
// move.
func (d *draft) findChain(from int, hops [][]hop, role Role) (change, bool) {
	seen, full := make([]bool, len(d.nodes)), d.nodes[from]
	seen[from] = true
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for _, h := range hops[at] {
			if seen[h.to] {
				continue
			}
			if to := d.nodes[h.to]; d.isEmptier(to, full, role) {
				return change{shard: h.shard, add: to.Server(), as: role, remove: d.nodes[at].Server(), reason: "balance"}, true
			}
			seen[h.to] = true
			queue = append(queue, h.to)
		}
	}
	return change{}, false
}

// preservesSpread reports whether moving a replica from n to m keeps the shard at least as well spread.
func (d *draft) preservesSpread(s Shard, n, m Node, role Role) bool {
	if role == Learner {
		return n.DataCentre == m.DataCentre
	}
	return d.votersInCentre(s.ID, m.DataCentre, n.Server()) <= d.votersInCentre(s.ID, n.DataCentre, n.Server())
}
