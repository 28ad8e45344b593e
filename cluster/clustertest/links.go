package clustertest

import (
	"net"
	"sync"

	"vertebra/cluster"
)

// Link is a node's link to its peers. While it is cut, traffic in both directions is held, but not lost, and
// connections stay open.
type Link struct {
	mu  sync.Mutex
	up  chan struct{} // closed while the link is up
	cut bool
}

// NewLink returns a link that is up.
func NewLink() *Link {
	l := &Link{up: make(chan struct{})}
	close(l.up)
	return l
}

// SetCut cuts or restores the link.
func (l *Link) SetCut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case cut && !l.cut:
		l.up = make(chan struct{})
	case !cut && l.cut:
		close(l.up)
	}
	l.cut = cut
}

func (l *Link) await(closed <-chan struct{}) {
	l.mu.Lock()
	up := l.up
	l.mu.Unlock()
	select {
	case <-up:
	case <-closed:
	}
}

// Wrap returns a connection whose traffic passes through the link.
func (l *Link) Wrap(c net.Conn) net.Conn {
	return &linkConn{Conn: c, link: l, closed: make(chan struct{})}
}

type linkConn struct {
	net.Conn
	link   *Link
	once   sync.Once
	closed chan struct{}
}

// Read implements net.Conn.
func (c *linkConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.link.await(c.closed)
	return n, err
}

// Write implements net.Conn.
func (c *linkConn) Write(p []byte) (int, error) {
	c.link.await(c.closed)
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *linkConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

type linkListener struct {
	net.Listener
	link *Link
}

// Accept implements net.Listener.
func (l linkListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.link.Wrap(c), nil
}

// WithCuttableLinks gives each node its own Link.
func WithCuttableLinks(links map[string]*Link) func(*cluster.Config) {
	var mu sync.Mutex
	return func(c *cluster.Config) {
		mu.Lock()
		defer mu.Unlock()
		l := NewLink()
		links[c.NodeID] = l
		c.Network.Peer = linkListener{c.Network.Peer, l}
		WrapDialled(c, func(conn net.Conn, _ string) net.Conn { return l.Wrap(conn) })
	}
}
