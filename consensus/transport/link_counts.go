package transport

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// LateSlack is how much longer than the shortest round trip a ping may take before it is late.
	LateSlack = 20 * time.Millisecond
	// silenceSlack is added to the gap between frames that one lost ping explains.
	silenceSlack = 50 * time.Millisecond
	// longSilence is the length from which a silence is long.
	longSilence = time.Second
)

// LinkCounts counts the events on the connections to one peer.
type LinkCounts struct {
	// Pings counts the completed pings, of which LatePings were late.
	Pings, LatePings int64
	// Silences counts the gaps between frames that one lost packet does not explain, when they end. LongSilences counts
	// those of them that lasted a second.
	Silences, LongSilences int64
	// Connections counts the new connections.
	Connections int64
	// Writes counts this node's writes to the connection, and Bytes the traffic in both directions.
	Writes, Bytes int64
}

// linkCounters accumulates a [LinkCounts].
type linkCounters struct {
	pings, latePings, silences, longSilences, connections, writes, bytes atomic.Int64
}

// TakeLinkCounts returns the events on the link to a peer since the last call.
func (n *Node) TakeLinkCounts(id raft.ServerID) LinkCounts {
	p := n.knownPeer(id)
	if p == nil {
		return LinkCounts{}
	}
	c := &p.count
	return LinkCounts{
		Pings: c.pings.Swap(0), LatePings: c.latePings.Swap(0),
		Silences: c.silences.Swap(0), LongSilences: c.longSilences.Swap(0),
		Connections: c.connections.Swap(0), Writes: c.writes.Swap(0), Bytes: c.bytes.Swap(0),
	}
}

// countPing counts a completed ping.
func (p *peer) countPing(took time.Duration) {
	p.count.pings.Add(1)
	if took > time.Duration(p.shortest.Load())+LateSlack {
		p.count.latePings.Add(1)
	}
}

// countFrame counts a received frame, and the gap before it.
func (p *peer) countFrame(size int, gap time.Duration) {
	p.count.bytes.Add(int64(size))
	if gap <= p.node.config.Timing.Ping+time.Duration(p.shortest.Load())+silenceSlack {
		return
	}
	p.count.silences.Add(1)
	if gap >= longSilence {
		p.count.longSilences.Add(1)
	}
}
