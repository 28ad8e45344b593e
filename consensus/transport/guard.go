package transport

import (
	"crypto/x509"
	"net"
	"sync"
	"time"
)

// trustEvery is the interval at which peers' certificates are rechecked.
const trustEvery = time.Second

// trackedConn is a connection with its peer's certificate chain, so that it can be closed when the chain is no longer
// trusted.
type trackedConn struct {
	net.Conn
	guards *connTracker
	chain  []*x509.Certificate
	usage  x509.ExtKeyUsage // usage for which the certificate was verified
	at     time.Time        // time of the handshake
}

// Close implements net.Conn.
func (g *trackedConn) Close() error {
	g.guards.mu.Lock()
	delete(g.guards.all, g)
	g.guards.mu.Unlock()
	return g.Conn.Close()
}

// connTracker is the set of a node's TLS connections.
type connTracker struct {
	mu  sync.Mutex
	all map[*trackedConn]struct{}
}

func (g *connTracker) wrap(conn net.Conn) *trackedConn { return &trackedConn{Conn: conn, guards: g} }

// keep registers a connection and its peer's certificates.
func (g *connTracker) keep(c *trackedConn, shown []*x509.Certificate, usage x509.ExtKeyUsage, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.all == nil {
		g.all = map[*trackedConn]struct{}{}
	}
	c.chain, c.usage, c.at = shown, usage, at
	g.all[c] = struct{}{}
}
