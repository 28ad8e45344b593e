package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Contact describes when a node last heard from a peer. It outlasts their connections.
type Contact struct {
	// Known is false if the peer has not been connected since the node was opened.
	Known bool
	// Silence is the time since the last frame arrived. For a peer that is not Known it is the time since the node was
	// opened, because an earlier process may have heard from the peer until then.
	Silence time.Duration
	// Ignored is how long the response to a ping is overdue, counted from when the last answered ping was sent. It
	// reveals a link that works only towards this node, or whose frames arrive very late.
	Ignored time.Duration
	// Broken is the time since the connection was reset or closed. It is 0 if there is a connection, or if the last one
	// timed out.
	Broken time.Duration
	// Unreachable is the time since the connection ended or a dial first failed. It is 0 if there is a connection.
	Unreachable time.Duration
	// RoundTrip is the shortest recent round trip, and Jitter is the amount by which the longest exceeded it.
	RoundTrip, Jitter time.Duration
}

// Contact returns the node's contact with a peer. It accounts for every frame whose handling has begun.
func (n *Node) Contact(id raft.ServerID) Contact {
	p := n.knownPeer(id)
	if p == nil {
		return Contact{Silence: time.Since(n.began)}
	}
	now := time.Now()
	heard := p.heard.Load()
	c := Contact{Known: heard != 0, Silence: time.Duration(max(n.uptime(now)-heard, 0))}
	c.Ignored = max(time.Duration(n.uptime(now)-p.ponged.Load())-2*n.config.Timing.Ping, 0)
	c.RoundTrip = time.Duration(p.shortest.Load())
	c.Jitter = max(time.Duration(p.longest.Load())-c.RoundTrip, 0)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.brokenAt.IsZero() {
		c.Broken = max(now.Sub(p.brokenAt), 1)
	}
	if !p.unreachableSince.IsZero() {
		c.Unreachable = max(now.Sub(p.unreachableSince), 1)
	}
	return c
}

// Abandon treats a peer as hung without waiting for Timing.Failover. It fails the calls whose callers have an
// alternative (see [Node.CallWithFailover]), and those that wait for a connection. Later calls need another Abandon.
func (n *Node) Abandon(id raft.ServerID) {
	p := n.knownPeer(id)
	if p == nil {
		return
	}
	if s := p.current(); s != nil {
		s.calls.expire(time.Now(), true)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.attempt == nil || p.session != nil {
		return
	}
	p.silent = true
	select {
	case <-p.attempt.abandoned:
	default:
		close(p.attempt.abandoned)
	}
}

// knownPeer returns the state of a peer, or nil if the node has none.
func (n *Node) knownPeer(id raft.ServerID) *peer {
	n.peersMu.RLock()
	defer n.peersMu.RUnlock()
	return n.peers[id]
}

// noteRoundTrips records the response to a ping that was sent at an uptime, and the extremes of the session's round
// trips. Only that session's reader may call it.
func (p *peer) noteRoundTrips(sent int64, r *roundTrips) {
	p.ponged.Store(max(sent, p.ponged.Load()))
	p.shortest.Store(r.shortest.Load())
	p.longest.Store(slices.Max(r.recent[:]))
}

// noteHeard records that the peer was heard at an uptime. The readers of two connections may overlap, so it keeps the
// latest.
func (p *peer) noteHeard(uptime int64) {
	uptime = max(uptime, 1)
	for {
		have := p.heard.Load()
		if have >= uptime || p.heard.CompareAndSwap(have, uptime) {
			return
		}
	}
}
