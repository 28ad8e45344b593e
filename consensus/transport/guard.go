package transport

import (
	"crypto/x509"
	"net"
	"sync"
	"time"
)

// trustEvery is the interval at which peers' certificates are rechecked.
const trustEvery = time.Second

// guarded is a connection with its peer's certificate chain, so that it can be closed when the chain is no longer
// trusted.
type guarded struct {
	net.Conn
	guards *guards
	shown  []*x509.Certificate
	usage  x509.ExtKeyUsage // usage for which the certificate was verified
	at     time.Time        // time of the handshake
}

// Close implements net.Conn.
func (g *guarded) Close() error {
	g.guards.mu.Lock()
	delete(g.guards.all, g)
	g.guards.mu.Unlock()
	return g.Conn.Close()
}

// guards is the set of a node's TLS connections.
type guards struct {
	mu  sync.Mutex
	all map[*guarded]struct{}
}

func (g *guards) wrap(conn net.Conn) *guarded { return &guarded{Conn: conn, guards: g} }

// keep registers a connection and its peer's certificates.
func (g *guards) keep(c *guarded, shown []*x509.Certificate, usage x509.ExtKeyUsage, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.all == nil {
		g.all = map[*guarded]struct{}{}
	}
	c.shown, c.usage, c.at = shown, usage, at
	g.all[c] = struct{}{}
}
