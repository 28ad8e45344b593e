package transport

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// Config holds a node's identity and its message handlers, which are called concurrently.
type Config struct {
	// Cluster is the cluster's name. Peers with a different name are rejected.
	Cluster string
	// Self identifies this node, and Address is its advertised raft address.
	Self    Peer
	Address string
	// Version is the highest protocol version of this release. Peers use the highest in common. The default is 1.
	Version byte
	// LowestVersion, if set, returns the lowest protocol version that a peer may use, and advice for the operator of one
	// that cannot. It must not block. Call [Node.CloseOutdated] when the result rises.
	LowestVersion func() (lowest byte, advice string)
	// If set, HandshakeNote returns up to 3 KiB for a peer's CheckHandshakeNote, whose error rejects the connection. Both
	// ends check every handshake, and a rejection has a note too. A peer without HandshakeNote sends an empty one.
	// CheckHandshakeNote may delay a handshake briefly.
	HandshakeNote      func(to Peer) []byte
	CheckHandshakeNote func(from Peer, note []byte) error

	// Listener accepts incoming connections and is closed with the node. If nil, the node only dials.
	Listener net.Listener
	// Dial makes a connection to an address, without TLS.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Resolve returns a server's current address. If it is nil or returns false, raft's address is used.
	Resolve func(id raft.ServerID) (address string, ok bool)
	// TLS configures mutual authentication. Insecure instead allows plain connections, on loopback only. One of the two
	// must be set.
	TLS      *TLS
	Insecure bool

	// Term returns the current durable term of the local replica of a group, or false if there is no replica. It must
	// return a fresh value without blocking, because it runs on the connection's read loop. If it is nil, all groups
	// are reported as unknown.
	Term func(group uint32) (term uint64, ok bool)
	// Admits, if set, reports whether the local replica accepts a request with the given term. A rejection does not
	// reveal the replica's own term. It must not block.
	Admits func(group uint32, term uint64) bool
	// WhileFollowing calls do if the local replica is a follower in term, and prevents the term from advancing during
	// the call. Otherwise it returns false. It must not block. If it is nil, heartbeats go through raft's main loop.
	WhileFollowing func(group uint32, term uint64, do func()) bool
	// ScreenVoteRequest, if set, is called with each vote request before raft receives it, and may block. See
	// consensus.Group.ScreenVoteRequest.
	ScreenVoteRequest func(group uint32, request any)
	// ScreenAppend, if set, may shorten each append before raft receives it. It must not block.
	ScreenAppend func(group uint32, request *raft.AppendEntriesRequest)
	// OnMatched, if set, is called when a peer's log is known to match this leader's through index, before raft sees
	// the response. Like OnVisible, it runs on the read loop and must not block.
	OnMatched func(group uint32, peer raft.ServerID, term, index uint64)
	// AppendNote, if set, appends a note to each acknowledgement of an append, after the entries are stored. OnNote
	// receives it just before OnMatched, and must not retain it. In version 1 of the protocol every note is empty.
	AppendNote func(buf []byte, group uint32) []byte
	OnNote     func(group uint32, peer raft.ServerID, term, index uint64, note []byte)
	// OnVisible, if set, receives the visible indexes that a peer sent with Node.SendVisible. It must not retain the slice.
	OnVisible func(from raft.ServerID, seen []VisibleIndex)
	// OnIncarnationMismatch, if set, is called on an incarnation mismatch. If called is false, the dialled peer has a new
	// incarnation. If it is true, the peer dialled an earlier incarnation of this node.
	OnIncarnationMismatch func(other Peer, called bool)
	// OnCall handles a call on a separate goroutine and may retain body. The context ends when the caller gives up or
	// the connection closes. If it is nil, calls are rejected.
	OnCall func(ctx context.Context, from Peer, kind byte, body []byte) ([]byte, error)
	// If set, QueuesCalls reports whether OnCall limits the calls of a kind itself, so that Limits.Calls does not apply.
	QueuesCalls func(kind byte) bool
	// OnStream handles a stream opened by Node.Stream, which is closed when it returns. If it is nil, streams are
	// rejected.
	OnStream func(ctx context.Context, from Peer, kind byte, head []byte, conn net.Conn)

	Limits Limits
	Timing Timing
	// Jitter returns a number between 0 and 1. The default is rand.Float64.
	Jitter func() float64
	Logger *slog.Logger // if nil, nothing is logged
}

// Limits bounds the transport's resource use. A zero field selects the default shown in its comment.
type Limits struct {
	FrameBytes   int // frame body, which must fit a log entry; 8 MiB
	PartBytes    int // target size of the entries in one frame; 256 KiB
	QueueBytes   int // unsent to one peer; 64 MiB
	QueueFrames  int // unsent to one peer; 8192
	WindowBytes  int // entries in flight per group and peer; 4 MiB
	WindowFrames int // appends in flight per group and peer; 64
	Inbox        int // received raft messages queued per group; 160
	CallBytes    int // body of a call or its response; 1 MiB
	Calls        int // concurrent incoming calls per kind and peer; 256
	Streams      int // streams to one peer, and from one peer; 4
	TermRounds   int // term query rounds in flight per peer; 4
	Peers        int // peers known at once; 1024
	Handshakes   int // concurrent incoming handshakes; 64
}

// Timing holds timeouts and intervals. A zero field selects the default shown in its comment.
type Timing struct {
	Dial          time.Duration // timeout for connecting, including the handshake; 3 s
	Backoff       time.Duration // initial redial delay, doubled on each failure; 50 ms
	MaxBackoff    time.Duration // maximum redial delay; 500 ms
	ReconnectWait time.Duration // how long an append waits for an unreachable peer; 30 s
	Ping          time.Duration // interval between pings and timeout checks; 250 ms
	Standby       time.Duration // silence after which a second connection is dialled; 350 ms
	Silence       time.Duration // silence after which the connection is closed; 2 s
	Failover      time.Duration // silence after which CallWithFailover may abandon a call, and a standby takes over; 750 ms
	Response      time.Duration `json:"Answer"` // timeout for votes, heartbeats and term queries; 2 s
	Append        time.Duration // timeout for appends, including the peer's sync; 10 s
	Progress      time.Duration // timeout for each read or write on a stream; 10 s
	// HeartbeatLinger is how long heartbeats and other idle traffic wait to be batched. The default is 5 ms, and a negative
	// value disables waiting. Raft sends ten heartbeats per heartbeat timeout, so up to a thirtieth of that timeout is
	// harmless.
	HeartbeatLinger time.Duration
	// HeartbeatTick, if nonzero, aligns heartbeats to its multiples on the wall clock, so that all groups share one frame
	// and one wake-up. A heartbeat waits only for the first tick after its group's previous one, so alignment never
	// stretches a gap beyond one tick. It should slightly exceed raft's longest heartbeat interval.
	HeartbeatTick time.Duration
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (c Config) withDefaults() Config {
	c.Version = max(c.Version, 1)
	if c.LowestVersion == nil {
		c.LowestVersion = func() (byte, string) { return 1, "" }
	}
	if c.HandshakeNote == nil {
		c.HandshakeNote = func(Peer) []byte { return nil }
	}
	if c.CheckHandshakeNote == nil {
		c.CheckHandshakeNote = func(Peer, []byte) error { return nil }
	}
	l, t := &c.Limits, &c.Timing
	setDefault(&l.FrameBytes, 8<<20)
	setDefault(&l.PartBytes, 256<<10)
	setDefault(&l.QueueBytes, 64<<20)
	setDefault(&l.QueueFrames, 8192)
	setDefault(&l.WindowBytes, 4<<20)
	setDefault(&l.WindowFrames, 64)
	setDefault(&l.Inbox, 160)
	setDefault(&l.CallBytes, 1<<20)
	setDefault(&l.Calls, 256)
	setDefault(&l.Streams, 4)
	setDefault(&l.TermRounds, 4)
	setDefault(&l.Peers, 1024)
	setDefault(&l.Handshakes, 64)
	setDefault(&t.Dial, 3*time.Second)
	setDefault(&t.Backoff, 50*time.Millisecond)
	setDefault(&t.MaxBackoff, 500*time.Millisecond)
	setDefault(&t.ReconnectWait, 30*time.Second)
	setDefault(&t.Ping, 250*time.Millisecond)
	setDefault(&t.Standby, 350*time.Millisecond)
	setDefault(&t.Silence, 2*time.Second)
	setDefault(&t.Failover, 750*time.Millisecond)
	setDefault(&t.Response, 2*time.Second)
	setDefault(&t.Append, 10*time.Second)
	setDefault(&t.Progress, 10*time.Second)
	setDefault(&t.HeartbeatLinger, 5*time.Millisecond)
	if c.Jitter == nil {
		c.Jitter = rand.Float64
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}
