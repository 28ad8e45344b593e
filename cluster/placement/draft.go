package placement

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// draft is the planner's working copy: the placement as it will be once all pending moves have finished.
type draft struct {
	settings Settings
	now      time.Time
	nodes    []Node // sorted by ID
	shards   []Shard
	replicas map[ShardID][]Replica
	// weight holds the weight of each shard's replicas; see weigh.
	weight map[ShardID]int
	// count is the number of replicas per role and server, and load is the sum of their weights. Both exclude learners
	// of an Everywhere shard, which cannot be balanced.
	count, load map[Role]map[Server]int
	// reserved holds the disk space that each server's pending copies have yet to take.
	reserved map[Server]uint64
	// settled holds the shards that get no further move in this plan.
	settled map[ShardID]bool
	// busy holds the nodes that receive no further balancing move in this plan. Rediscovering them for each shard is
	// too slow with hundreds of shards.
	busy map[string]bool
	// merges lists the merges in progress.
	merges []Merge
	// rule is the index of the rule that found the last change; see resume.
	rule int
}

// change is a proposed move that has no ID yet.
type change struct {
	shard       ShardID
	add, remove Server
	as          Role
	reason      string
}

// change returns the change that the move makes.
func (m Move) change() change {
	return change{shard: m.Shard, add: m.Add, remove: m.Remove, as: m.As, reason: m.Reason}
}

// Blocked describes a required change that is currently impossible.
type Blocked struct {
	Shard  ShardID `json:"shard"`
	Server Server  `json:"server,omitzero"`
	Reason string  `json:"reason"`
}

func newDraft(shards []Shard, replicas []Replica, nodes []Node, settings Settings, now time.Time) *draft {
	d := &draft{
		settings: settings.withDefaults(), now: now, nodes: sortedNodes(nodes),
		shards:   slices.Clone(shards),
		replicas: map[ShardID][]Replica{},
		weight:   weigh(shards, settings),
		count:    map[Role]map[Server]int{Voter: {}, Learner: {}},
		load:     map[Role]map[Server]int{Voter: {}, Learner: {}},
		reserved: map[Server]uint64{},
		settled:  map[ShardID]bool{},
		busy:     map[string]bool{},
	}
	slices.SortFunc(d.shards, func(a, b Shard) int { return cmp.Compare(a.ID, b.ID) })
	for _, r := range replicas {
		if s, known := d.shard(r.Shard); known {
			d.set(s, r.Server, r.Role)
		}
	}
	return d
}

func (d *draft) shard(id ShardID) (Shard, bool) {
	i, known := slices.BinarySearchFunc(d.shards, id, func(s Shard, id ShardID) int { return cmp.Compare(s.ID, id) })
	if !known {
		return Shard{}, false
	}
	return d.shards[i], true
}

// set assigns a server's role in a shard. The empty role removes the replica.
func (d *draft) set(s Shard, server Server, role Role) {
	old := d.role(s.ID, server)
	d.replicas[s.ID] = slices.DeleteFunc(d.replicas[s.ID], func(r Replica) bool { return r.Server == server })
	if role != "" {
		d.replicas[s.ID] = append(d.replicas[s.ID], Replica{s.ID, server, role})
		slices.SortFunc(d.replicas[s.ID], compareReplicas)
	}
	d.tally(s, server, old, -1)
	d.tally(s, server, role, 1)
}

func (d *draft) tally(s Shard, server Server, role Role, by int) {
	if role == Voter || role == Learner && !s.Everywhere {
		d.count[role][server] += by
		d.load[role][server] += by * d.weight[s.ID]
	}
}

func (d *draft) role(shard ShardID, server Server) Role {
	for _, r := range d.replicas[shard] {
		if r.Server == server {
			return r.Role
		}
	}
	return ""
}

// apply updates the draft as if c had completed.
func (d *draft) apply(c change) {
	s, known := d.shard(c.shard)
	if !known {
		return
	}
	if c.add != (Server{}) {
		d.reserved[c.add] += d.settings.Space.outstanding(s.ID, c.add)
		d.set(s, c.add, c.as)
	}
	if c.remove != (Server{}) {
		left := Role("")
		if d.demotes(s, c.remove) && d.role(s.ID, c.remove) == Voter {
			left = Learner
		}
		d.set(s, c.remove, left)
	}
}

// demotes reports whether server stays on as a learner when it stops being a voter of s.
func (d *draft) demotes(s Shard, server Server) bool { return s.Everywhere && !d.gone(server) }

// node returns the server's node, provided that the incarnation is still current.
func (d *draft) node(server Server) (Node, bool) {
	i, found := slices.BinarySearchFunc(d.nodes, server.Node, func(n Node, id string) int { return cmp.Compare(n.ID, id) })
	if !found || d.nodes[i].Incarnation != server.Incarnation {
		return Node{}, false
	}
	return d.nodes[i], true
}

// gone reports whether the server was removed, is lost and due to be replaced, or was superseded by a new
// incarnation.
func (d *draft) gone(server Server) bool {
	n, known := d.node(server)
	return !known || n.State == Removed || n.State == Lost && !d.now.Before(d.settings.replaceAt(n))
}

func (d *draft) draining(server Server) bool {
	n, known := d.node(server)
	return known && n.State == Draining
}

// dead reports whether the server is currently unable to vote.
func (d *draft) dead(server Server) bool {
	n, known := d.node(server)
	return !known || !n.live()
}

// writtenOff reports whether the planner has stopped waiting for the server: it is gone, or it is down and draining.
func (d *draft) writtenOff(server Server) bool {
	return d.gone(server) || d.draining(server) && d.dead(server)
}

func (d *draft) centre(server Server) string {
	n, _ := d.node(server)
	return n.DataCentre
}

func (d *draft) isReadOnlyCentre(centre string) bool {
	return slices.Contains(d.settings.ReadingCentres, centre)
}

// serversWithRole lists a shard's servers of one role.
func (d *draft) serversWithRole(shard ShardID, role Role) (servers []Server) {
	for _, r := range d.replicas[shard] {
		if r.Role == role {
			servers = append(servers, r.Server)
		}
	}
	return servers
}

func (d *draft) wanted(s Shard) int { return cmp.Or(s.Voters, d.settings.Voters) }

// healthy reports whether all voters of the shard other than but are live. An unhealthy shard is moved only for repair,
// since a promotion would have to wait anyway.
func (d *draft) healthy(shard ShardID, but Server) bool {
	for _, server := range d.serversWithRole(shard, Voter) {
		if server != but && d.dead(server) {
			return false
		}
	}
	return true
}

// votersInCentre counts the shard's voters in a data centre, excluding the server without.
func (d *draft) votersInCentre(shard ShardID, centre string, without Server) (voters int) {
	for _, r := range d.replicas[shard] {
		if r.Role == Voter && r.Server != without && d.centre(r.Server) == centre {
			voters++
		}
	}
	return voters
}

// serves reports whether a node accepts replicas of a role.
func (d *draft) serves(n Node, role Role) bool {
	return n.acceptsReplicas() && d.isReadOnlyCentre(n.DataCentre) == (role == Learner)
}

// mayTake reports whether a node can be given a replica of the shard.
func (d *draft) mayTake(n Node, s Shard, role Role) bool {
	return d.isEligible(n, s, role) && d.fits(n, s)
}

// isEligible reports whether a node could be given a replica of the shard if its disk had room.
func (d *draft) isEligible(n Node, s Shard, role Role) bool {
	if !d.serves(n, role) {
		return false
	}
	has := d.role(s.ID, n.Server())
	return has == "" || has == Learner && s.Everywhere && role == Voter
}

// target picks a node for a new voter that replaces without. It prefers the data centre with the fewest voters of the
// shard, then the node with the least load relative to its capacity.
func (d *draft) target(s Shard, without Server) (best Node, found bool) {
	allowed := d.allowedCrowd(s, without)
	for _, n := range d.nodes {
		if !d.mayTake(n, s, Voter) || d.votersInCentre(s.ID, n.DataCentre, without) > allowed {
			continue
		}
		if !found || cmp.Or(
			cmp.Compare(d.votersInCentre(s.ID, n.DataCentre, without), d.votersInCentre(s.ID, best.DataCentre, without)),
			d.compareFill(n, best, s, Voter)) < 0 {
			best, found = n, true
		}
	}
	return best, found
}

// allowedCrowd returns how many of a shard's other voters may be in the data centre of a voter that replaces without.
//
// A repair may go anywhere, because any voter is better than none. A voter that still works keeps the shard's spread, and
// waits for a node that lacks room or is briefly down. Only if no such node exists does it take the best that is left.
func (d *draft) allowedCrowd(s Shard, without Server) int {
	least := math.MaxInt
	if without == (Server{}) || d.writtenOff(without) {
		return least
	}
	for _, n := range d.nodes {
		if d.isCandidate(n, s) {
			least = min(least, d.votersInCentre(s.ID, n.DataCentre, without))
		}
	}
	return max(least, d.votersInCentre(s.ID, d.centre(without), without))
}

// isCandidate reports whether a node could become a voter of the shard if it were up and its disk had room.
func (d *draft) isCandidate(n Node, s Shard) bool {
	if n.State == Lost && !d.gone(n.Server()) {
		n.State = Active
	}
	n.Down, n.Load.ReadOnly = false, false
	return d.isEligible(n, s, Voter)
}

// compareFill compares how full two nodes would be if each gained a replica of the shard. The number of replicas breaks
// a tie, so that the voters of the control group are the last to get more.
func (d *draft) compareFill(a, b Node, s Shard, role Role) int {
	if byLoad := d.compareLoad(a, d.weight[s.ID], b, d.weight[s.ID], role); byLoad != 0 {
		return byLoad
	}
	return cmp.Compare((d.count[role][a.Server()]+1)*b.capacity(), (d.count[role][b.Server()]+1)*a.capacity())
}

// compareLoad compares the loads of two nodes relative to their capacities, after each has gained some weight.
func (d *draft) compareLoad(a Node, aGains int, b Node, bGains int, role Role) int {
	return cmp.Compare((d.load[role][a.Server()]+aGains)*b.capacity(), (d.load[role][b.Server()]+bGains)*a.capacity())
}
