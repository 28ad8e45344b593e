package placement

import "slices"

const (
	// nearMargin is how far a data centre's share of a shard's writes may trail the largest share and still count as
	// near the writers. Leaders are spread evenly among near voters.
	nearMargin = 0.25
	// stayMargin replaces nearMargin for the current preferred leader. The hysteresis stops leadership from flapping.
	stayMargin = 0.4
	// stayWrites is the least number of writes to which stayMargin is applied. A new leader has counted only a few,
	// whose shares are chance.
	stayWrites = 60
)

// leaders returns the preferred leader of each shard, changing as few of the current preferences as possible.
func (d *draft) leaders(p Placement) []Leader {
	near := make([][]int, len(d.shards))
	chosen := make([]int, len(d.shards))
	led := make([]int, len(d.nodes))
	for i, s := range d.shards {
		near[i] = d.candidates(p, s)
		preferred := p.Leader(s.ID)
		chosen[i] = slices.IndexFunc(d.nodes, func(n Node) bool { return n.ID == preferred })
		if !slices.Contains(near[i], chosen[i]) {
			chosen[i] = -1
			if len(near[i]) > 0 {
				chosen[i] = slices.MinFunc(near[i], func(a, b int) int { return led[a] - led[b] })
			}
		}
		if chosen[i] >= 0 {
			led[chosen[i]]++
		}
	}
	for d.shiftLeader(near, chosen, led) {
	}
	var leaders []Leader
	for i, s := range d.shards {
		if chosen[i] >= 0 {
			leaders = append(leaders, Leader{s.ID, d.nodes[chosen[i]].ID})
		}
	}
	return leaders
}

// candidates returns the indexes of the nodes among which a shard's leadership is balanced. If an operator has pinned an
// eligible node, it returns only that node.
func (d *draft) candidates(p Placement, s Shard) []int {
	leaving := Server{}
	if m, under := p.MoveOf(s.ID); under && !m.Abandoned {
		leaving = m.Remove
	}
	var eligible []int
	replicas := p.ReplicasOf(s.ID)
	for i, n := range d.nodes {
		votes := slices.Contains(replicas, Replica{s.ID, n.Server(), Voter})
		if !votes || !n.acceptsReplicas() || n.Load.Slow || n.Server() == leaving {
			continue
		}
		if n.ID == d.settings.PinnedLeaders[s.ID] {
			return []int{i}
		}
		eligible = append(eligible, i)
	}
	return d.nearVoters(p, s.ID, d.cheapVoters(p, s, d.steadyVoters(d.wholeVoters(p, eligible))))
}

// wholeVoters returns those of the voters whose nodes are not refilling a new disk, or all if there is none. A node that
// leads nothing can spend its cores on the copies.
func (d *draft) wholeVoters(p Placement, voters []int) []int {
	isRefilling := func(i int) bool {
		self := d.nodes[i].Server()
		return slices.ContainsFunc(p.Moves, func(m Move) bool {
			return m.Add == self && m.Remove.Node == self.Node && !m.Abandoned
		})
	}
	if whole := slices.DeleteFunc(slices.Clone(voters), isRefilling); len(whole) > 0 {
		return whole
	}
	return voters
}

// nearVoters returns those of the voters that are near the shard's writers.
func (d *draft) nearVoters(p Placement, shard ShardID, voters []int) (near []int) {
	origins := d.settings.Origins[shard]
	var writes, most float64
	for _, n := range origins {
		writes += n
	}
	if writes == 0 {
		return voters
	}
	for _, i := range voters {
		most = max(most, origins[d.nodes[i].DataCentre])
	}
	preferred := p.Leader(shard)
	for _, i := range voters {
		margin := nearMargin * writes
		if d.nodes[i].ID == preferred {
			margin = stayMargin * max(writes, stayWrites)
		}
		if most-origins[d.nodes[i].DataCentre] < margin {
			near = append(near, i)
		}
	}
	return near
}

// shiftLeader shifts leaders along the shortest chain from a node to one that leads at least two fewer shards. It
// returns false if there is no such chain, in which case the assignment is as even as possible.
func (d *draft) shiftLeader(near [][]int, chosen, led []int) bool {
	order := make([]int, len(led))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return led[b] - led[a] })
	for _, from := range order {
		if way, to := findLeaderChain(from, near, chosen, led); way != nil {
			led[from]--
			led[to]++
			for at := to; at != from; {
				shard := way[at]
				at, chosen[shard] = chosen[shard], at
			}
			return true
		}
	}
	return false
}

// findLeaderChain finds the shortest chain of leadership transfers between node from and a node that leads at least two
// fewer shards. The result maps each node on it to the shard that it would take over, and is nil if there is no chain.
func findLeaderChain(from int, near [][]int, chosen, led []int) (way map[int]int, to int) {
	way = map[int]int{}
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		for shard, leader := range chosen {
			if leader != queue[0] {
				continue
			}
			for _, next := range near[shard] {
				if _, seen := way[next]; seen || next == from {
					continue
				}
				way[next] = shard
				if led[next]+2 <= led[from] {
					return way, next
				}
				queue = append(queue, next)
			}
		}
	}
	return nil, 0
}

// HandOver returns the server to which g should transfer leadership: the preferred node, if it is a live, eligible
// voter and is not already the leader.
func (p Placement) HandOver(g Group, nodes []Node) (Server, bool) {
	v, preferred := viewGroup(g, nodes), p.Leader(g.Shard)
	if slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == preferred && (n.Load.Slow || n.Load.ReadOnly) }) {
		return Server{}, false
	}
	for _, r := range g.Servers {
		if r.Server.Node == preferred && r.Role == Voter && v.live[r.Server] {
			return r.Server, r.Server != g.Leader
		}
	}
	return Server{}, false
}
