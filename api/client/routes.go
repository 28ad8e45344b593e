package client

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage/record"
)

// nearMargin is the difference in round-trip time within which two nodes count as equally near.
const nearMargin = time.Millisecond

// Node describes a node that the client knows.
type Node struct {
	// Endpoint is the base URL of the node's HTTP port.
	Endpoint string
	// ID, DataCentre and GRPC are empty for an endpoint that the cluster does not list, such as a load balancer. GRPC
	// has the form host:port, and must be dialled with the same TLS configuration as the endpoints.
	ID, DataCentre, GRPC string
	// Ready reports whether the node passed its last health check and has not failed since.
	Ready bool
}

// Nodes returns the configured endpoints, followed by the discovered nodes.
func (c *Client) Nodes() []Node { return c.pool.routes.list() }

// health is the state of a route. Lower values are preferred.
type health int64

const (
	ready health = iota
	// failing is a node that passed its health check, but has been unavailable for a request since.
	failing
	// cutOff is a ready node that reaches no majority of the control group. That may be true of all nodes.
	cutOff
	unready
	unreachable
	// silent is a node that let a request time out. Trying it is slow, so any other node is better.
	silent
	// unverified is a discovered node that has never completed a health check. It receives no other request.
	unverified
)

// healthAfter returns the health of a node whose request got no response.
func healthAfter(err error) health {
	if isTimeout(err) {
		return silent
	}
	return unreachable
}

// route holds what the client knows about one endpoint.
type route struct {
	endpoint   string
	configured bool
	member     member
	health     health
	// reported is the result of the latest health check. Unlike health, it ignores a 503 for a single shard.
	reported health
	// roundTrip is the node's own round-trip time. distance is the shortest of any ready node in its data centre.
	roundTrip, distance time.Duration
	// served is when the node last completed a request, in Unix nanoseconds. It is written under a read lock.
	served atomic.Int64
	// Until avoidUntil, other ready nodes are preferred, even if this one passes its health checks.
	avoidUntil time.Time
}

// routes chooses the endpoint for each attempt. Any node serves any request, so outdated routes cost only time.
type routes struct {
	// failed wakes discovery when a ready node fails.
	failed chan struct{}

	mu  sync.RWMutex
	all []*route
}

func newRoutes(endpoints []string) *routes {
	rs := &routes{failed: make(chan struct{}, 1)}
	for _, endpoint := range endpoints {
		if rs.find(endpoint) == nil {
			rs.all = append(rs.all, &route{endpoint: endpoint, configured: true, health: unreachable})
		}
	}
	return rs
}

// pick returns the best endpoint for a call's next attempt, choosing at random among equals.
//
// Distance ranks above leadership. Writing through a near node is no slower than writing to a distant leader, and it
// shows the cluster where the writes come from, so that leadership can move there.
func (rs *routes) pick(c *call) (endpoint string) {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	nearest := slices.MinFunc(rs.all, func(a, b *route) int {
		return cmp.Or(cmp.Compare(a.health, b.health), cmp.Compare(a.distance, b.distance))
	}).distance
	slot, routed := record.Subject(c.req.NHSNumber).Slot(), c.req.NHSNumber != ""
	now := time.Now()
	var best [10]int64
	for _, r := range rs.all {
		if r.health == unverified {
			continue
		}
		var retryAt int64 // untried endpoints come first, and then the one that has been available longest
		if t, tried := c.notBefore[r.endpoint]; tried {
			retryAt = t.UnixNano()
		}
		rank := [...]int64{
			penalty(c.mustWaitTooLong(r.endpoint)),
			penalty(r.health == silent),
			retryAt,
			int64(r.health),
			penalty(now.Before(r.avoidUntil)),
			penalty(c.preferConfigured && !r.configured),
			int64(max(r.distance-nearest, nearMargin)),
			penalty(routed && c.req.writes() && !r.member.Leads.contains(slot)),
			penalty(routed && !r.member.Holds.contains(slot)),
			rand.Int64(),
		}
		if endpoint == "" || slices.Compare(rank[:], best[:]) < 0 {
			endpoint, best = r.endpoint, rank
		}
	}
	return endpoint
}

func penalty(applies bool) int64 {
	if applies {
		return 1
	}
	return 0
}

// markFailed makes other calls avoid an endpoint until it passes a health check.
func (rs *routes) markFailed(endpoint string, h health) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.find(endpoint); r != nil && r.health < h {
		r.health = h
		select {
		case rs.failed <- struct{}{}:
		default:
		}
	}
}

// markServed records that an endpoint has completed a request.
func (rs *routes) markServed(endpoint string) {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	if r := rs.find(endpoint); r != nil {
		r.served.Store(time.Now().UnixNano())
	}
}

// lastServed returns when an endpoint last completed a request.
func (rs *routes) lastServed(endpoint string) time.Time {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	if r := rs.find(endpoint); r != nil {
		return time.Unix(0, r.served.Load())
	}
	return time.Time{}
}

// markStalled is called when an attempt that began at start has used up its call's time. It makes other calls avoid the
// endpoint for a while and returns true, unless the wait was too short to judge, or the node served other requests.
func (rs *routes) markStalled(endpoint string, start time.Time) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.find(endpoint)
	if r == nil || time.Since(start) < leastPatience(r.roundTrip) || r.served.Load() > start.UnixNano() {
		return false
	}
	r.avoidUntil = time.Now().Add(refreshInterval)
	return true
}

// describe returns an endpoint's round-trip time, and whether the client has no other endpoint to use.
func (rs *routes) describe(endpoint string) (roundTrip time.Duration, alone bool) {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	alone = true
	for _, r := range rs.all {
		if r.endpoint == endpoint {
			roundTrip = r.roundTrip
		} else if r.health != unverified {
			alone = false
		}
	}
	return roundTrip, alone
}

func (rs *routes) isSilent(endpoint string) bool {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	r := rs.find(endpoint)
	return r != nil && r.health == silent
}

// shouldLeave reports whether an endpoint is cut off or unready while another is in better health.
func (rs *routes) shouldLeave(endpoint string) bool {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	r := rs.find(endpoint)
	if r == nil || r.reported >= unreachable {
		return false
	}
	return slices.ContainsFunc(rs.all, func(other *route) bool { return other.health < r.reported })
}

// anyReachable reports whether any node responded to its latest request.
func (rs *routes) anyReachable() bool {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	return slices.ContainsFunc(rs.all, func(r *route) bool { return r.health < unreachable })
}

// observe records the result of a health check.
func (rs *routes) observe(endpoint string, h health, roundTrip time.Duration) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.find(endpoint)
	if r == nil || r.health == unverified && h >= unreachable {
		return
	}
	r.health, r.reported = h, h
	if h >= unreachable {
		return
	}
	if r.roundTrip > 0 { // one slow response does not make a node distant
		roundTrip = min(roundTrip, r.roundTrip*3/2)
	}
	r.roundTrip, r.distance = roundTrip, roundTrip
	if r.member.DataCentre == "" {
		return
	}
	var centre []*route
	for _, other := range rs.all {
		if other.member.DataCentre == r.member.DataCentre && other.health == ready {
			centre, roundTrip = append(centre, other), min(roundTrip, other.roundTrip)
		}
	}
	for _, other := range centre {
		other.distance = roundTrip
	}
}

// setMembers records the cluster's members by endpoint. It drops discovered nodes that have left, and adds new ones
// unless endpointsOnly is set.
func (rs *routes) setMembers(members map[string]member, endpointsOnly bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.all = slices.DeleteFunc(rs.all, func(r *route) bool {
		_, listed := members[r.endpoint]
		return !listed && !r.configured
	})
	for endpoint := range members {
		if !endpointsOnly && rs.find(endpoint) == nil {
			rs.all = append(rs.all, &route{endpoint: endpoint, health: unverified})
		}
	}
	for _, r := range rs.all {
		r.member = members[r.endpoint]
	}
}

func (rs *routes) list() (nodes []Node) {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	for _, r := range rs.all {
		nodes = append(nodes, Node{r.endpoint, r.member.ID, r.member.DataCentre, r.member.GRPC, r.health == ready})
	}
	return nodes
}

// find returns the route of an endpoint, or nil. The caller holds rs.mu.
func (rs *routes) find(endpoint string) *route {
	for _, r := range rs.all {
		if r.endpoint == endpoint {
			return r
		}
	}
	return nil
}
