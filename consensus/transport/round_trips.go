package transport

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// recentPings is the number of pings over which the shortest round trip is taken.
const recentPings = 16

// roundTrips summarises the pings of a session. Times are in nanoseconds, and are 0 before the first response.
type roundTrips struct {
	smoothed, shortest atomic.Int64

	// Only the session's reader uses the remaining fields.
	recent [recentPings]int64
	count  int
}

func (r *roundTrips) add(took int64) {
	took = max(took, 1)
	r.recent[r.count%recentPings] = took
	r.count++
	r.shortest.Store(slices.Min(r.recent[:min(r.count, recentPings)]))
	if before := r.smoothed.Load(); before > 0 {
		took = before + (took-before)/4
	}
	r.smoothed.Store(took)
}

// RTT returns the smoothed round-trip time to a peer, or false if no ping has completed on the current connection.
func (n *Node) RTT(id raft.ServerID) (rtt time.Duration, ok bool) {
	if s := n.currentSession(id); s != nil {
		rtt = time.Duration(s.rtt.smoothed.Load())
	}
	return rtt, rtt > 0
}

// ShortestRTT is like [Node.RTT], but returns the shortest recent round trip, which busy cores hardly affect.
func (n *Node) ShortestRTT(id raft.ServerID) (rtt time.Duration, ok bool) {
	if s := n.currentSession(id); s != nil {
		rtt = time.Duration(s.rtt.shortest.Load())
	}
	return rtt, rtt > 0
}

// ShortestRTT returns the result of [Node.ShortestRTT].
func (g *Group) ShortestRTT(id raft.ServerID) (rtt time.Duration, ok bool) {
	return g.node.ShortestRTT(id)
}
