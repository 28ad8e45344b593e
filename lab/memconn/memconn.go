package memconn

import (
	"context"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// Listener is a net.Listener whose connections are made by Dial.
type Listener struct{ *bufconn.Listener }

// Listen returns a listener whose connections buffer size bytes in each direction.
func Listen(size int) Listener { return Listener{bufconn.Listen(size)} }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) { return wrap(l.Listener.Accept()) }

// Dial connects to the listener. It ignores the network and the address that an http.Transport passes.
func (l Listener) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return wrap(l.DialContext(ctx))
}

func wrap(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// conn is a connection whose reads time out only if their current deadline has passed.
type conn struct {
	net.Conn

	mu       sync.Mutex
	deadline time.Time
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if !os.IsTimeout(err) {
			return n, err
		}
		if err := c.checkDeadline(); err != nil {
			return 0, err
		}
	}
}

// checkDeadline returns an error if the read deadline has passed. Otherwise it clears the timeout of an earlier one.
func (c *conn) checkDeadline() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.deadline.IsZero() && time.Until(c.deadline) <= 0 {
		return os.ErrDeadlineExceeded
	}
	return c.Conn.SetReadDeadline(c.deadline)
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.Conn.SetReadDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}
