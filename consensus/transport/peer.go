package transport

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
)

// peer holds the connection and redial state for a remote node.
type peer struct {
	node    *Node
	id      raft.ServerID
	streams chan struct{} // semaphore for outgoing streams
	served  chan struct{} // semaphore for incoming streams
	heard   atomic.Int64  // node uptime when the last frame or connection arrived, or 0
	ponged  atomic.Int64  // node uptime when the last answered ping was sent, or the last connection arrived
	// shortest and longest are the extremes of the recent round trips on the current or last connection.
	shortest, longest atomic.Int64
	count             linkCounters

	mu               sync.Mutex
	closed           error
	session          *session // nil if not connected
	attempt          *attempt // nil: not dialling
	address          string   // last known address, or ""
	failures         int      // consecutive
	silent           bool     // the last connection or dial timed out
	notBefore        time.Time
	unreachableSince time.Time // when it became unreachable, or zero
	outageLogged     bool      // the outage has been logged
	brokenAt         time.Time // when the connection broke; see Contact.Broken

	visibleMu sync.Mutex
	visible   map[uint32]VisibleIndex // not yet sent
}

// outageLogDelay is how long a peer must be unreachable before one warning is logged. A restart usually takes less.
const outageLogDelay = 2 * time.Second

// attempt is a dial in progress.
type attempt struct {
	cancel context.CancelFunc
	// id is set under the peer's lock just before the greeting goes out.
	id uint64
	// If set, the dial is a standby for the session suspect, whose last frame had arrived at the uptime heard.
	suspect *session
	heard   int64
	done    chan struct{}
	err     error // valid once done is closed
	// abandoned is closed, under the peer's lock, to release the callers that wait for the dial.
	abandoned chan struct{}
}

func (p *peer) current() *session {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.session
}

// hint records raft's address for the peer if none is known. A "#" suffix only distinguishes successive servers at the
// same address, and is dropped.
func (p *peer) hint(address raft.ServerAddress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.address == "" {
		p.address, _, _ = strings.Cut(string(address), "#")
	}
}

// errPeerHung indicates that the peer timed out earlier and has not responded to the current dial.
var errPeerHung = fmt.Errorf("%w: it does not answer", ErrPeerDown)

// connect returns the peer's session, dialling if necessary. It fails immediately during backoff. It also fails fast
// for a hung peer, whose kernel accepts connections that are never served, so that callers can try another node. In
// that case only the caller that starts a dial waits briefly, in case the peer has recovered.
func (p *peer) connect(ctx context.Context) (*session, error) {
	p.mu.Lock()
	if p.session != nil {
		defer p.mu.Unlock()
		return p.session, nil
	}
	var patience <-chan time.Time
	if p.silent {
		if p.attempt != nil {
			defer p.mu.Unlock()
			return nil, errPeerHung
		}
		patience = time.After(p.node.config.Timing.Ping)
	}
	a, err := p.tryLocked()
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}
	select {
	case <-a.done:
	case <-a.abandoned:
		return nil, errPeerHung
	case <-patience:
		return nil, errPeerHung
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrPeerDown, ctx.Err())
	}
	if s := p.current(); s != nil {
		return s, nil
	}
	if a.err == nil {
		return nil, ErrPeerLost // connected and then lost
	}
	return nil, fmt.Errorf("%w: %w", ErrPeerDown, a.err)
}

// tryLocked returns the dial in progress, or starts one.
func (p *peer) tryLocked() (*attempt, error) {
	switch {
	case p.closed != nil:
		return nil, p.closed
	case p.attempt != nil:
		return p.attempt, nil
	case time.Now().Before(p.notBefore):
		return nil, ErrPeerDown
	}
	return p.startLocked(new(attempt))
}

// startLocked starts a dial.
func (p *peer) startLocked(a *attempt) (*attempt, error) {
	ctx, cancel := context.WithTimeout(p.node.ctx, p.node.config.Timing.Dial)
	a.cancel, a.done, a.abandoned = cancel, make(chan struct{}), make(chan struct{})
	if !p.node.run(func() { p.dial(ctx, a) }) {
		cancel()
		return nil, ErrClosed
	}
	p.attempt = a
	return a, nil
}

// handshake returns the session of a dial, which has not started yet.
func (p *peer) handshake(ctx context.Context, a *attempt) (*session, error) {
	class := classFrames
	if a.suspect != nil {
		class = classStandby
	}
	l, err := p.reach(ctx, class, func() (uint64, error) {
		// Until the greeting is sent, an incoming connection simply takes precedence. See admit.
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.needsLocked(a) {
			return 0, errCrossed
		}
		a.id = uint64(time.Now().UnixNano())
		return a.id, nil
	})
	if errors.Is(err, errCrossed) && a.suspect == nil {
		// The peer's connection is on its way, and cancels ctx. The callers should wait for it instead of failing.
		pacing.Sleep(ctx, p.node.config.Timing.Ping)
	}
	if err != nil {
		return nil, err
	}
	if a.suspect != nil {
		return p.awaitTakeover(ctx, a, l)
	}
	return newSession(p, l, nil), nil
}

// needsLocked reports whether a dial is still needed: there is no session, or the suspect one has remained silent.
func (p *peer) needsLocked(a *attempt) bool {
	return p.session == nil || p.session == a.suspect && a.suspect.lastReceived.Load() == a.heard
}

func (p *peer) dial(ctx context.Context, a *attempt) {
	defer a.cancel()
	s, err := p.handshake(ctx, a)
	p.mu.Lock()
	p.attempt, a.err = nil, err
	var old *session
	switch {
	case err == nil && p.closed != nil:
		old, a.err = s, p.closed
	case err == nil:
		old = p.takeLocked(s)
	case p.session != nil:
		// The peer's connection arrived first, or a standby was not needed or has failed.
	case errors.Is(err, errCrossed):
		p.notBefore = time.Now().Add(p.node.config.Timing.Backoff)
	default:
		p.silent = errors.Is(ctx.Err(), context.DeadlineExceeded)
		p.failLocked()
		if !p.outageLogged && time.Since(p.unreachableSince) >= outageLogDelay {
			p.outageLogged = true
			p.node.config.Logger.Warn("peer is unreachable", "peer", p.id, "error", err)
		}
	}
	p.mu.Unlock()
	close(a.done)
	old.close(ErrPeerLost)
	p.closeIfOutdated() // the lowest version may have risen during the handshake
	if err != nil && !errors.Is(err, errCrossed) {
		p.node.count.dialFailures.Add(1)
		p.node.config.Logger.Log(p.node.ctx, p.node.refusalLevel(err), "cannot connect to peer", "peer", p.id, "error", err)
	}
}

// reach resolves the peer's address and dials it.
func (p *peer) reach(ctx context.Context, c class, greet greeter) (*link, error) {
	address, ok := "", false
	if resolve := p.node.config.Resolve; resolve != nil {
		address, ok = resolve(p.id)
	}
	if !ok {
		p.mu.Lock()
		address = p.address
		p.mu.Unlock()
	}
	if address == "" {
		return nil, errors.New("transport: peer address is unknown")
	}
	return p.node.dial(ctx, p.id, address, c, greet)
}

// takeLocked installs and starts a session, and returns the one that it replaces.
func (p *peer) takeLocked(s *session) (old *session) {
	old, p.session = p.session, s
	p.address = s.link.address
	if p.outageLogged {
		p.node.config.Logger.Info("peer is reachable again", "peer", p.id, "seconds", time.Since(p.unreachableSince).Seconds())
	}
	p.failures, p.notBefore, p.silent = 0, time.Time{}, false
	p.unreachableSince, p.outageLogged = time.Time{}, false
	p.brokenAt = time.Time{}
	p.noteHeard(p.node.uptime(time.Now()))
	p.ponged.Store(p.heard.Load())
	if old != nil && s.isStandby {
		p.count.silences.Add(1) // one forgotten or stalled connection does not make a link intermittent
	} else {
		p.count.connections.Add(1)
	}
	s.start()
	return old
}

// failLocked schedules the next dial, using exponential backoff with jitter.
func (p *peer) failLocked() {
	t := p.node.config.Timing
	pause := pacing.Backoff(t.Backoff, t.MaxBackoff, p.failures)
	p.failures++
	if p.unreachableSince.IsZero() {
		p.unreachableSince = time.Now()
	}
	pause = pause/2 + time.Duration(float64(pause)/2*p.node.config.Jitter())
	p.notBefore = time.Now().Add(pause)
}

// admit accepts an incoming connection. If both nodes dial at once, the connection dialled by the lower ID wins: that
// node rejects the incoming one, and the other cancels its own dial. A node that has not yet sent its greeting always
// accepts, so a node that cannot dial out is still reachable. An existing session is replaced, because the peer would
// not dial if it still had one. The exception is the greeting of the cancelled dial, which can arrive after the welcome.
func (n *Node) admit(l *link, g greeting) {
	p, err := n.peer(g.from.ServerID())
	if err != nil {
		n.rejectConn(l, full)
		return
	}
	p.mu.Lock()
	ownWins := p.attempt != nil && p.attempt.id != 0 && n.self < p.id
	cancelled := p.session != nil && g.attempt != 0 && g.attempt == p.session.link.cancelled
	if p.closed != nil || ownWins || cancelled {
		p.mu.Unlock()
		n.rejectConn(l, crossed)
		return
	}
	old := p.takeLocked(newSession(p, l, n.welcome(l, p.cancelLocked())))
	p.mu.Unlock()
	old.close(ErrPeerLost)
	p.closeIfOutdated() // the lowest version may have risen during the handshake
}

// cancelLocked cancels the dial in progress, and returns its ID. That is 0 if no greeting has been sent.
func (p *peer) cancelLocked() uint64 {
	if p.attempt == nil {
		return 0
	}
	p.attempt.cancel()
	return p.attempt.id
}

func (n *Node) rejectConn(l *link, v verdict) {
	deadlineFor(l.conn.SetWriteDeadline, n.config.Timing.Dial)
	_, _ = l.conn.Write(envelope(n.response(v).encode()))
	_ = l.conn.Close()
}

// lost forgets a session that ended.
func (p *peer) lost(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session == s {
		p.session, p.silent = nil, s.silent.Load()
		if !p.silent {
			p.brokenAt = time.Now()
		}
		p.failLocked()
	}
}
