package edge

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"

	"vertebra/cluster/admission"
)

// arrivalsPerCore is the number of HTTP requests that may begin for each core in a round of Go's run queue.
const arrivalsPerCore = 16

// HTTPListener wraps the listener of [Edge.Server], below TLS, so that a burst of writes on thousands of connections does
// not fill the run queue. Even a write that is rejected costs ten times as much as receiving its first bytes.
// The listener shares a limit on connections with [Edge.Listener].
func (e *Edge) HTTPListener(l net.Listener) net.Listener {
	l = limitedListener{l, e.connections}
	return pacedListener{l, admission.NewTurnstile(arrivalsPerCore * e.scheduler.Cores()).Pass}
}

type pacedListener struct {
	net.Listener
	pass func()
}

// Accept implements net.Listener.
func (l pacedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &pacedConn{Conn: conn, pass: l.pass}
	c.mayWrite.Store(true)
	return c, nil
}

// pacedConn passes a turnstile when the first bytes of a request arrive. The request is still unparsed, and perhaps
// encrypted, so a connection whose last request was a read is assumed to send another, and does not wait.
type pacedConn struct {
	net.Conn
	pass func()
	// mayWrite is set while the connection is idle, unless its last request was a read.
	mayWrite atomic.Bool
}

// Read implements net.Conn.
func (c *pacedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && c.mayWrite.Swap(false) {
		c.pass()
	}
	return n, err
}

// NetConn returns the underlying connection, so that an aborted response can reset it.
func (c *pacedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets net/http deliver an error response before it closes a connection with an unread request.
func (c *pacedConn) CloseWrite() error {
	if tcp, ok := connAs[*net.TCPConn](c.Conn); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}

type pacedConnKey struct{}

// withPacedConn implements http.Server.ConnContext.
func withPacedConn(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := connAs[*pacedConn](conn); ok {
		return context.WithValue(ctx, pacedConnKey{}, c)
	}
	return ctx
}

// notingWrites marks the connection of each HTTP/1 request that may be a write. An HTTP/2 connection carries other
// requests meanwhile, which must not wait.
func notingWrites(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mayWrite := r.ProtoMajor == 1 && r.Method != http.MethodGet && r.Method != http.MethodHead
		next.ServeHTTP(w, r)
		if !mayWrite {
			return
		}
		if c, ok := r.Context().Value(pacedConnKey{}).(*pacedConn); ok {
			c.mayWrite.Store(true)
		}
	})
}
