package edge

import (
	"cmp"
	"log/slog"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// leastIdle is how long a connection must have been quiet to count as idle. Until then, a request may be arriving,
	// or a response may still be in a buffer.
	leastIdle = 100 * time.Millisecond
	// One in evictedShare of the connections is closed at a time, because choosing them means looking at all.
	evictedShare = 64
)

// connectionLimit limits the HTTP and gRPC connections together, so that clients cannot take the files that the store,
// the peers and the admin port need. At the limit, it closes the connections that have been idle longest. If none is
// idle, it closes the new one. Requests do not take its lock.
type connectionLimit struct {
	limit   func() int
	log     *slog.Logger
	started time.Time

	mu     sync.Mutex
	open   map[*limitedConn]struct{}
	warned time.Time
}

func newConnectionLimit(log *slog.Logger) *connectionLimit {
	return &connectionLimit{limit: clientFiles, log: log, started: time.Now(), open: map[*limitedConn]struct{}{}}
}

// clientFiles returns half of the limit on open files, which an operator can change while the process runs.
func clientFiles() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return math.MaxInt32
	}
	return int(min(files.Cur/2, math.MaxInt32))
}

// admit adds a connection, and reports whether there was room for it.
func (l *connectionLimit) admit(c *limitedConn) bool {
	limit := l.limit()
	l.mu.Lock()
	defer l.mu.Unlock()
	if excess := len(l.open) + 1 - limit; excess > 0 {
		l.closeIdle(excess + limit/evictedShare)
		if time.Since(l.warned) >= time.Minute {
			l.warned = time.Now()
			l.log.Warn("too many client connections; raise the limit on open files", "connections", limit)
		}
	}
	if len(l.open) >= limit {
		return false
	}
	l.open[c] = struct{}{}
	return true
}

// closeIdle closes up to n connections, beginning with the one that has been idle longest. l.mu must be held.
func (l *connectionLimit) closeIdle(n int) {
	type candidate struct {
		conn *limitedConn
		used time.Duration
	}
	var idle []candidate
	now := time.Since(l.started)
	for c := range l.open {
		if used := time.Duration(c.used.Load()); now-used >= leastIdle && !c.isBusy() {
			idle = append(idle, candidate{c, used})
		}
	}
	slices.SortFunc(idle, func(a, b candidate) int { return cmp.Compare(a.used, b.used) })
	for _, c := range idle[:min(n, len(idle))] {
		delete(l.open, c.conn)
		_ = c.conn.Conn.Close() // the server's read fails, and it closes the wrappers
	}
}

type limitedListener struct {
	net.Listener
	limit *connectionLimit
}

// Accept implements net.Listener.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &limitedConn{Conn: conn, limit: l.limit}
		c.touch()
		if l.limit.admit(c) {
			return c, nil
		}
		_ = conn.Close()
	}
}

// limitedConn is a connection that counts towards a connectionLimit.
type limitedConn struct {
	net.Conn
	limit *connectionLimit
	// used is the time of the last activity, as a duration since limit.started.
	used atomic.Int64
	// active is set while an HTTP connection has a request. If set, hasCalls reports the same of a gRPC connection.
	active   atomic.Bool
	hasCalls atomic.Pointer[func() bool]
}

func (c *limitedConn) touch() { c.used.Store(int64(time.Since(c.limit.started))) }

func (c *limitedConn) isBusy() bool {
	if hasCalls := c.hasCalls.Load(); hasCalls != nil {
		return (*hasCalls)()
	}
	return c.active.Load()
}

// Read implements net.Conn.
func (c *limitedConn) Read(b []byte) (int, error) {
	defer c.touch()
	return c.Conn.Read(b)
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	c.limit.mu.Lock()
	delete(c.limit.open, c)
	c.limit.mu.Unlock()
	return c.Conn.Close()
}

// NetConn returns the underlying connection.
func (c *limitedConn) NetConn() net.Conn { return c.Conn }

// noteConnState implements http.Server.ConnState.
func noteConnState(conn net.Conn, state http.ConnState) {
	if c, ok := connAs[*limitedConn](conn); ok {
		c.touch()
		c.active.Store(state == http.StateActive)
	}
}

// noteGRPCConn implements unary.Config.OnConn.
func noteGRPCConn(remote net.Addr, hasCalls func() bool) {
	addr, ok := remote.(clientAddr)
	if !ok {
		return
	}
	if c, ok := connAs[*limitedConn](addr.conn.Conn); ok {
		c.hasCalls.Store(&hasCalls)
	}
}

// connAs returns the first connection of type T among conn and those that it wraps.
func connAs[T net.Conn](conn net.Conn) (T, bool) {
	for {
		c, found := conn.(T)
		wrapper, wraps := conn.(interface{ NetConn() net.Conn })
		if found || !wraps {
			return c, found
		}
		conn = wrapper.NetConn()
	}
}
