package transport

import (
	"crypto/x509"
	"net"
	"sync"
	"time"
)

// trustEvery is how often connections are looked at again.
const trustEvery = time.Second

// guarded is a connection to another machine with what its peer showed, so that it can be
// cut when that is believed no longer.
type guarded struct {
	net.Conn
	guards *guards
	shown  []*x509.Certificate
	usage  x509.ExtKeyUsage // that the peer's certificate was checked for
	at     time.Time        // when
}

// Close implements net.Conn.
func (g *guarded) Close() error {
	g.guards.mu.Lock()
	delete(g.guards.all, g)
	g.guards.mu.Unlock()
	return g.Conn.Close()
}

// guards are the connections of a node whose peers showed certificates.
type guards struct {
	mu  sync.Mutex
	all map[*guarded]struct{}
}

func (g *guards) wrap(conn net.Conn) *guarded { return &guarded{Conn: conn, guards: g} }

// keep notes what the peer of a connection showed.
func (g *guards) keep(c *guarded, shown []*x509.Certificate, usage x509.ExtKeyUsage, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.all == nil {
		g.all = map[*guarded]struct{}{}
	}
	c.shown, c.usage, c.at = shown, usage, at
	g.all[c] = struct{}{}
}
