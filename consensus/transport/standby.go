package transport

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
)

// A firewall that restarts forgets its connections without telling either end, and accepts new ones. A node that finds a
// session silent therefore dials a standby connection beside it, in these steps:
//
//  1. After Timing.Standby, the node with the lower ID dials. Both ends notice the silence, so one dial is enough.
//  2. The peer welcomes the connection, but keeps using its session.
//  3. If the session is still silent at Timing.Failover, the dialler sends takeOver, and both ends replace it. Otherwise
//     the dialler closes the standby.
//
// The welcome proves that the peer is running and that the network works. A peer that was only paused or starved is
// heard on its old connection by then, and keeps the calls that are in flight there.

const (
	// takeOver is the first byte on a standby connection that replaces a session.
	takeOver = 1
	// standbyGrace is how long after a welcome a peer that has just resumed may take to write to its old connection.
	standbyGrace = 50 * time.Millisecond
)

// dialStandby starts a standby for a silent session, if that is this node's task and it is not dialling already.
func (p *peer) dialStandby(s *session) {
	if p.node.self > p.id {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed == nil && p.attempt == nil && p.session == s {
		_, _ = p.startLocked(&attempt{suspect: s, heard: s.lastReceived.Load()}) // it fails only if the node is closed
	}
}

// awaitTakeover returns a session for a standby that has been welcomed, or errCrossed if it is not needed after all.
func (p *peer) awaitTakeover(ctx context.Context, a *attempt, l *link) (*session, error) {
	silence := time.Duration(p.node.uptime(time.Now()) - a.heard)
	waited := pacing.Sleep(ctx, max(p.node.config.Timing.Failover-silence, standbyGrace))
	p.mu.Lock()
	needed := p.needsLocked(a)
	p.mu.Unlock()
	if !waited || !needed {
		_ = rawConn(l.conn).Close()
		return nil, errCrossed
	}
	s := newSession(p, l, []byte{takeOver})
	s.isStandby = true
	return s, nil
}

// admitStandby welcomes an incoming standby connection, and makes it the peer's session if the dialler confirms it.
func (n *Node) admitStandby(l *link) {
	p, err := n.peer(l.peer.ServerID())
	if err != nil {
		n.rejectConn(l, full)
		return
	}
	if !n.isConfirmed(l) {
		_ = rawConn(l.conn).Close()
		return
	}
	s := newSession(p, l, nil)
	s.isStandby = true
	unused := s
	p.mu.Lock()
	if p.closed == nil {
		p.cancelLocked()
		unused = p.takeLocked(s)
	}
	p.mu.Unlock()
	unused.close(ErrPeerLost)
	p.closeIfOutdated() // the lowest version may have risen during the handshake
}

// isConfirmed welcomes a standby connection, and reports whether the dialler sends takeOver in time.
func (n *Node) isConfirmed(l *link) bool {
	ctx, cancel := context.WithTimeout(n.ctx, n.config.Timing.Dial)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = rawConn(l.conn).Close() })
	defer stop()
	if _, err := l.conn.Write(n.welcome(l, 0)); err != nil {
		return false
	}
	first, err := l.reader.ReadByte()
	return err == nil && first == takeOver && stop()
}

// TryConnection opens a new connection to a peer and closes it, which leaves their session alone. A failure means that
// this node could not replace that session if it broke. A disputed note is none: the peer was reached, and news that came
// over the session may only have overtaken the note.
func (n *Node) TryConnection(ctx context.Context, to raft.ServerID) error {
	p, err := n.peer(to)
	if err != nil {
		return err
	}
	l, err := p.reach(ctx, classStandby, alwaysGreet)
	if errors.Is(err, errDisputed) {
		return nil
	}
	if err != nil {
		return err
	}
	return rawConn(l.conn).Close()
}
