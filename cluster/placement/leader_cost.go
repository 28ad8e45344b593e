package placement

import (
	"maps"
	"slices"
	"time"
)

const (
	// cheapMargin is the fraction by which a voter's cost may exceed the least, if it is to become a leader. cheapSlack is
	// an excess that is always allowed, because busy machines alone can cause it.
	cheapMargin = 0.15
	cheapSlack  = 5 * time.Millisecond
	// incumbentFactor widens both for the current preferred leader. The hysteresis stops leadership from flapping.
	incumbentFactor = 2
	// assumedWrites is the number of writes that each data centre is credited with, so that a few real ones move no
	// leader. It amounts to one every three seconds.
	assumedWrites = 30
)

// Locality is a node's report on its distance from the other nodes, and on where writes come from.
type Locality struct {
	// Spread means that the node's settings forbid placing leaders by cost.
	Spread bool `json:"spread,omitempty"`
	// DeclinesLeases means that the node is set to hold no read lease.
	DeclinesLeases bool `json:"declinesLeases,omitempty"`
	// If set, LeaseRange is the longest round trip over which the node grants a read lease.
	LeaseRange time.Duration `json:"leaseRange,omitempty"`
	// RoundTrips holds the shortest recent round trip to each data centre that the node has measured.
	RoundTrips map[string]time.Duration `json:"roundTrips,omitempty"`
	// Writes counts the recent writes that the node received as a leader, by data centre of origin. It includes shards that
	// the node no longer leads, so a transfer does not erase the reason for it.
	Writes map[string]float64 `json:"writes,omitempty"`
}

// Geography holds the measurements from which the planner derives the cost of a write: the writers' mean round trip to
// the leader, plus the round trip for which the leader then waits.
//
// Distances are between data centres, so the nodes of one data centre cost the same and share its leaders. Writes are
// summed over all shards. Subjects are hashed, so the shards have the same clients, but each shard's own count is biased
// towards its leader, which also writes for timers and events.
type Geography struct {
	// trips holds the round trips between different data centres, by linkEnds.
	trips map[[2]string]time.Duration
	// writes holds the recent writes by data centre, and centres holds its keys in order.
	writes  map[string]float64
	centres []string
	// declining holds the nodes that decline read leases, by ID.
	declining map[string]bool
	// If set, leaseRange is the round trip beyond which a replica gets no lease.
	leaseRange time.Duration
	// partial means that an active node has not reported, so writes may be misleading.
	partial bool
}

// NewGeography combines the nodes' reports, by node ID. It returns nil if a node forbids placing leaders by cost.
func NewGeography(nodes []Node, reports map[string]*Locality) *Geography {
	g := &Geography{trips: map[[2]string]time.Duration{}, writes: map[string]float64{}, declining: map[string]bool{}}
	for _, n := range nodes {
		if n.State == Active {
			g.writes[n.DataCentre] = assumedWrites
		}
	}
	for _, n := range sortedNodes(nodes) {
		switch report := reports[n.ID]; {
		case report == nil:
			g.partial = g.partial || n.State == Active
		case report.Spread:
			return nil
		default:
			g.add(n.DataCentre, report)
			g.declining[n.ID] = report.DeclinesLeases
			g.leaseRange = max(g.leaseRange, report.LeaseRange)
		}
	}
	g.centres = slices.Sorted(maps.Keys(g.writes))
	return g
}

// add includes the report of a node in the data centre from.
func (g *Geography) add(from string, report *Locality) {
	for to, trip := range report.RoundTrips {
		ends := linkEnds(from, to)
		if shortest, known := g.trips[ends]; to != from && (!known || trip < shortest) {
			g.trips[ends] = trip
		}
	}
	for centre, writes := range report.Writes {
		g.writes[centre] += writes
	}
}

// roundTrip returns the round trip between two data centres, or false if it has not been measured.
func (g *Geography) roundTrip(a, b string) (time.Duration, bool) {
	trip, known := g.trips[linkEnds(a, b)]
	return trip, known || a == b
}

// isWide reports whether any measured distance is long enough to matter.
func (g *Geography) isWide() bool {
	for _, trip := range g.trips {
		if trip > cheapSlack {
			return true
		}
	}
	return false
}

// cheapVoters returns the eligible voters from which a shard's writes are nearly as fast as possible. Voters are indexes
// into d.nodes.
//
// While a cost is unknown, it keeps leadership in the preferred leader's data centre. Otherwise each restart of a
// distant node would spread the leaders, only for them to be gathered again.
func (d *draft) cheapVoters(p Placement, s Shard, eligible []int) []int {
	g := d.settings.Geography
	if g == nil || !g.isWide() || len(eligible) == 0 {
		return eligible
	}
	preferred, replicas := p.Leader(s.ID), p.ReplicasOf(s.ID)
	costs := make([]time.Duration, len(eligible))
	for k, i := range eligible {
		cost, known := d.writeCost(s, replicas, d.nodes[i].DataCentre)
		if !known || g.partial {
			return d.inCentreOf(preferred, eligible)
		}
		costs[k] = cost
	}
	least := slices.Min(costs)
	margin := max(time.Duration(cheapMargin*float64(least)), cheapSlack)
	var cheap []int
	for k, i := range eligible {
		excess := costs[k] - least
		if excess <= margin || d.nodes[i].ID == preferred && excess <= incumbentFactor*margin {
			cheap = append(cheap, i)
		}
	}
	if s.Everywhere { // the control group has too little work to be moved for balance alone
		return d.inCentreOf(preferred, cheap)
	}
	return cheap
}

// writeCost returns the mean time of a write if a shard's leader is in a data centre, or false if it is unknown. It leaves
// out the writers at an unknown distance.
func (d *draft) writeCost(s Shard, replicas []Replica, leader string) (time.Duration, bool) {
	g := d.settings.Geography
	var sum, count float64
	for _, writer := range g.centres {
		wait, known := d.replicationTrip(s, replicas, leader, writer)
		if !known {
			return 0, false
		}
		if trip, known := g.roundTrip(writer, leader); known {
			sum += g.writes[writer] * float64(trip+wait)
			count += g.writes[writer]
		}
	}
	return time.Duration(sum / max(count, 1)), count > 0
}

// replicationTrip returns the round trip for which a leader in the data centre from waits, or false if it is unknown. It
// waits for a majority of the voters, and for every replica that may hold a read lease, except one in the writer's data
// centre. The control group is seldom written, so only its majority counts.
//
// A replica that is too far for the leader's promise either delays every write, or has no lease and asks the leader for
// every read. The result includes the round trip of each such replica.
func (d *draft) replicationTrip(s Shard, replicas []Replica, from, writer string) (time.Duration, bool) {
	var voterTrips []time.Duration
	var farthestHolder, remoteReads time.Duration
	voters, released := 0, false
	for _, r := range replicas {
		if r.Role == Voter {
			voters++
		}
		mayHold := !s.Everywhere && !d.settings.Geography.declining[r.Server.Node]
		if d.writtenOff(r.Server) || !mayHold && r.Role != Voter {
			continue
		}
		trip, known := d.settings.Geography.roundTrip(from, d.centre(r.Server))
		if !known {
			return 0, false
		}
		if r.Role == Voter {
			voterTrips = append(voterTrips, trip)
		}
		switch leaseRange := d.settings.Geography.leaseRange; {
		case mayHold && leaseRange > 0 && trip > leaseRange:
			remoteReads += trip
		case mayHold && !released && d.centre(r.Server) == writer:
			released = true
		case mayHold:
			farthestHolder = max(farthestHolder, trip)
		}
	}
	slices.Sort(voterTrips)
	nearestMajority := voterTrips[:min(majority(voters), len(voterTrips))]
	return slices.Max(append(nearestMajority, farthestHolder)) + remoteReads, true
}

// inCentreOf returns the voters that share a data centre with a node, or all of them if none does.
func (d *draft) inCentreOf(node string, voters []int) []int {
	at := slices.IndexFunc(d.nodes, func(n Node) bool { return n.ID == node })
	if at < 0 {
		return voters
	}
	elsewhere := func(i int) bool { return d.nodes[i].DataCentre != d.nodes[at].DataCentre }
	if local := slices.DeleteFunc(slices.Clone(voters), elsewhere); len(local) > 0 {
		return local
	}
	return voters
}
