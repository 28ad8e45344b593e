package transport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// counters holds a node's totals across all peers.
type counters struct {
	framesIn, framesOut, bytesIn, bytesOut, writes, dropped atomic.Int64
	dials, dialFailures, handshakeFailures, wrongPeers      atomic.Int64
	distrusted                                              atomic.Int64
	connections, streams, streamBytesIn, streamBytesOut     atomic.Int64
	beats, termRounds, termQuestions, visibles, snapshots   atomic.Int64
	refusalsIn, refusalsOut                                 [refusals]atomic.Int64
}

// Metrics holds a node's counters since Open, and its current state.
type Metrics struct {
	// Traffic on the shared connections. Writes counts socket writes, and Dropped counts frames that found the queue
	// full.
	FramesIn, FramesOut, BytesIn, BytesOut, Writes, Dropped int64
	// Dials and DialFailures count outgoing attempts, HandshakeFailures counts incoming ones, and WrongPeers counts
	// identity mismatches in either direction.
	Dials, DialFailures, HandshakeFailures, WrongPeers int64
	// Distrusted counts connections closed because the peer's certificate was no longer trusted.
	Distrusted int64
	// Connections counts those established in either direction. Streams is the number currently open.
	Connections, Streams, StreamBytesIn, StreamBytesOut int64
	// Counts of sent heartbeats, term query rounds, groups in those rounds, visible indexes and completed snapshots.
	Heartbeats, TermRounds, TermQueries, Visibles, Snapshots int64
	// RejectionsIn and RejectionsOut count the rejections received and sent, by reason.
	RejectionsIn, RejectionsOut map[string]int64
	// Peers is sorted by ID.
	Peers []PeerMetrics
}

// PeerMetrics is the current state of the connection to one peer.
type PeerMetrics struct {
	ID          raft.ServerID
	Connected   bool
	RTT         time.Duration // 0: unknown
	QueueFrames int           // unsent
	QueueBytes  int
	Waiting     int // requests awaiting a response
	Failures    int // consecutive connection failures
}

// Metrics returns the node's statistics. The fields are not read atomically as a set.
func (n *Node) Metrics() Metrics {
	c := &n.count
	m := Metrics{
		FramesIn: c.framesIn.Load(), FramesOut: c.framesOut.Load(), BytesIn: c.bytesIn.Load(), BytesOut: c.bytesOut.Load(),
		Writes: c.writes.Load(), Dropped: c.dropped.Load(),
		Dials: c.dials.Load(), DialFailures: c.dialFailures.Load(), HandshakeFailures: c.handshakeFailures.Load(), WrongPeers: c.wrongPeers.Load(), Distrusted: c.distrusted.Load(),
		Connections: c.connections.Load(), Streams: c.streams.Load(), StreamBytesIn: c.streamBytesIn.Load(), StreamBytesOut: c.streamBytesOut.Load(),
		Heartbeats: c.beats.Load(), TermRounds: c.termRounds.Load(), TermQueries: c.termQuestions.Load(),
		Visibles: c.visibles.Load(), Snapshots: c.snapshots.Load(),
		RejectionsIn: map[string]int64{}, RejectionsOut: map[string]int64{},
	}
	for r := rejectedUnknownGroup; r < refusals; r++ {
		m.RejectionsIn[r.String()], m.RejectionsOut[r.String()] = c.refusalsIn[r].Load(), c.refusalsOut[r].Load()
	}
	for _, p := range n.allPeers() {
		p.mu.Lock()
		now, s := PeerMetrics{ID: p.id, Failures: p.failures}, p.session
		p.mu.Unlock()
		if s != nil {
			now.Connected, now.RTT = true, time.Duration(s.rtt.smoothed.Load())
			now.QueueFrames, now.QueueBytes = s.queue.size()
			s.calls.mu.Lock()
			now.Waiting = len(s.calls.waiting)
			s.calls.mu.Unlock()
		}
		m.Peers = append(m.Peers, now)
	}
	slices.SortFunc(m.Peers, func(a, b PeerMetrics) int { return cmp.Compare(a.ID, b.ID) })
	return m
}

// String prints the counts for operators, a line for each peer.
func (m Metrics) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "frames %d in %d out, bytes %d in %d out in %d writes, %d dropped\n", m.FramesIn, m.FramesOut, m.BytesIn, m.BytesOut, m.Writes, m.Dropped)
	fmt.Fprintf(&b, "dials %d, %d failed; handshakes failed %d, wrong peers %d, connections made %d\n", m.Dials, m.DialFailures, m.HandshakeFailures, m.WrongPeers, m.Connections)
	fmt.Fprintf(&b, "heartbeats %d, terms %d in %d rounds, visible %d, snapshots %d, streams open %d (bytes %d in %d out)\n",
		m.Heartbeats, m.TermQueries, m.TermRounds, m.Visibles, m.Snapshots, m.Streams, m.StreamBytesIn, m.StreamBytesOut)
	fmt.Fprintf(&b, "refusals in %v, out %v\n", m.RejectionsIn, m.RejectionsOut)
	for _, p := range m.Peers {
		fmt.Fprintf(&b, "peer %s connected %v, rtt %v, queue %d frames %d bytes, waiting %d, failures %d\n",
			p.ID, p.Connected, p.RTT.Round(time.Microsecond), p.QueueFrames, p.QueueBytes, p.Waiting, p.Failures)
	}
	return b.String()
}
