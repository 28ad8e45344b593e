package transport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
)

// Node manages the local node's connections to its peers. It is safe for concurrent use.
type Node struct {
	config Config
	count  counters
	self   raft.ServerID
	began  time.Time

	ctx    context.Context // ends when Close is called
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	shakes handshakes

	groupsMu sync.RWMutex
	groups   map[uint32]*Group

	peersMu sync.RWMutex
	closed  bool
	peers   map[raft.ServerID]*peer

	guards connTracker

	warned  atomic.Int64 // time of the last rejection warning, in Unix nanoseconds
	buffers sync.Pool    // *[]byte for outgoing frames
}

// Open starts accepting connections. Peers are dialled on demand.
func Open(c Config) (*Node, error) {
	c = c.withDefaults()
	switch {
	case !c.Self.valid():
		return nil, errors.New("transport: config without a valid Self")
	case !validName(c.Cluster):
		return nil, errors.New("transport: config without a valid Cluster")
	case c.Address == "" || len(c.Address) > maxName:
		return nil, errors.New("transport: config without a valid Address")
	case c.Dial == nil:
		return nil, errors.New("transport: config without Dial")
	case c.TLS == nil && !c.Insecure:
		return nil, errors.New("transport: config neither with TLS nor Insecure")
	case c.TLS != nil && (c.TLS.Certificate == nil || c.TLS.Trust == nil):
		return nil, errors.New("transport: TLS without Certificate or Trust")
	case c.Limits.Inbox < c.Limits.WindowFrames:
		return nil, errors.New("transport: Inbox must hold a window's frames")
	}
	n := &Node{config: c, self: c.Self.ServerID(), began: time.Now(), groups: map[uint32]*Group{}, peers: map[raft.ServerID]*peer{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.shakes.most = c.Limits.Handshakes
	n.buffers.New = func() any { b := make([]byte, 0, 512); return &b }
	if c.Listener != nil {
		n.tasks.Go(n.accept)
	}
	n.tasks.Go(n.tick)
	return n, nil
}

// Close closes all connections and waits for the node's goroutines. Calls in flight fail with [ErrClosed] or
// [ErrPeerLost], and groups stop receiving messages.
func (n *Node) Close() error {
	n.peersMu.Lock()
	again := n.closed
	n.closed = true
	n.peersMu.Unlock()
	n.cancel()
	var err error
	if n.config.Listener != nil && !again {
		err = n.config.Listener.Close()
	}
	for _, p := range n.allPeers() {
		p.mu.Lock()
		p.closed = ErrClosed
		s := p.session
		if p.attempt != nil {
			p.attempt.cancel()
		}
		p.mu.Unlock()
		s.close(ErrClosed)
	}
	n.tasks.Wait()
	return err
}

// run starts a goroutine that Close waits for, unless the node is closed.
func (n *Node) run(task func()) bool {
	n.peersMu.RLock()
	defer n.peersMu.RUnlock()
	if n.closed {
		return false
	}
	n.tasks.Go(task)
	return true
}

func (n *Node) accept() {
	for {
		conn, err := n.config.Listener.Accept()
		if n.ctx.Err() != nil {
			if err == nil {
				_ = conn.Close()
			}
			return
		}
		if err != nil {
			n.config.Logger.Warn("cannot accept a peer connection; will retry", "error", err)
			pacing.Sleep(n.ctx, n.config.Timing.Backoff)
			continue
		}
		if n.shakes.begin(conn) {
			n.count.handshakeFailures.Add(1)
		}
		n.tasks.Go(func() { n.receive(conn) })
	}
}

// uptime converts a time to monotonic nanoseconds since Open.
func (n *Node) uptime(at time.Time) int64 { return int64(at.Sub(n.began)) }

// tick pings peers, expires requests and detects silent connections, using one timer rather than one per request. Like
// heartbeats, it is aligned to the wall clock.
func (n *Node) tick() {
	ticker := time.NewTimer(untilTick(time.Now(), n.config.Timing.Ping))
	defer ticker.Stop()
	trusted := time.Now()
	for {
		select {
		case now := <-ticker.C:
			ticker.Reset(untilTick(time.Now(), n.config.Timing.Ping))
			if now.Sub(trusted) >= trustEvery {
				trusted = now
				// Close connections whose certificates are no longer trusted.
				n.guards.mu.Lock()
				all := slices.Collect(maps.Keys(n.guards.all))
				n.guards.mu.Unlock()
				for _, c := range all {
					if err := n.config.TLS.verifyChain(c.chain, c.usage, c.at); err != nil {
						n.count.distrusted.Add(1)
						n.config.Logger.Warn("closed peer connection: certificate is no longer trusted", "from", c.RemoteAddr(), "error", err)
						_ = c.Close()
					}
				}
			}
			for _, p := range n.allPeers() {
				if s := p.current(); s != nil {
					s.check(now)
				}
			}
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) allPeers() []*peer {
	n.peersMu.RLock()
	defer n.peersMu.RUnlock()
	all := make([]*peer, 0, len(n.peers))
	for _, p := range n.peers {
		all = append(all, p)
	}
	return all
}

// peer returns the state for a peer, creating it on first use.
func (n *Node) peer(id raft.ServerID) (*peer, error) {
	n.peersMu.RLock()
	p := n.peers[id]
	n.peersMu.RUnlock()
	if p != nil {
		return p, nil
	}
	if id == n.self {
		return nil, fmt.Errorf("%w: that is this node", ErrWrongPeer)
	}
	if _, err := ParseServerID(id); err != nil {
		return nil, err
	}
	n.peersMu.Lock()
	defer n.peersMu.Unlock()
	switch {
	case n.closed:
		return nil, ErrClosed
	case n.peers[id] != nil:
		return n.peers[id], nil
	case len(n.peers) >= n.config.Limits.Peers:
		return nil, fmt.Errorf("%w: %d peers", ErrPeerBusy, len(n.peers))
	}
	p = &peer{
		node: n, id: id, visible: map[uint32]VisibleIndex{},
		streams: make(chan struct{}, n.config.Limits.Streams),
		served:  make(chan struct{}, n.config.Limits.Streams),
	}
	n.peers[id] = p
	return p, nil
}

// currentSession returns the session with a peer, or nil if there is none.
func (n *Node) currentSession(id raft.ServerID) *session {
	n.peersMu.RLock()
	p := n.peers[id]
	n.peersMu.RUnlock()
	if p == nil {
		return nil
	}
	return p.current()
}

func (n *Node) group(id uint32) *Group {
	n.groupsMu.RLock()
	defer n.groupsMu.RUnlock()
	return n.groups[id]
}

// buffer returns an empty buffer for a frame; release takes it back.
func (n *Node) buffer() []byte { return (*n.buffers.Get().(*[]byte))[:0] }

func (n *Node) release(buf []byte) {
	if cap(buf) <= maxScratch {
		n.buffers.Put(&buf)
	}
}
