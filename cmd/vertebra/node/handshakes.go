package node

import (
	"net"
	"sync"
	"time"
)

// handshakeListener is a gRPC listener that can close connections whose handshake is incomplete. A stopping gRPC server waits
// for all handshakes before it drains other clients, so one silent connection would delay the node's shutdown.
type handshakeListener struct {
	net.Listener

	mu      sync.Mutex
	aborted bool
	pending map[*handshakeConn]struct{}
}

// Accept implements net.Listener.
func (h *handshakeListener) Accept() (net.Conn, error) {
	conn, err := h.Listener.Accept()
	if err != nil {
		return nil, err
	}
	g := &handshakeConn{Conn: conn, by: h}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.aborted {
		_ = conn.Close() // gRPC sees the failure on first use
		return g, nil
	}
	h.pending[g] = struct{}{}
	return g, nil
}

// abort aborts all current and future handshakes.
func (h *handshakeListener) abort() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.aborted = true
	for g := range h.pending {
		_ = g.Conn.Close()
	}
	clear(h.pending)
}

func (h *handshakeListener) finished(g *handshakeConn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.pending, g)
}

// handshakeConn is a connection that notifies its listener when the gRPC handshake ends.
type handshakeConn struct {
	net.Conn
	by *handshakeListener
}

// SetDeadline implements net.Conn. gRPC sets a deadline for the handshake and clears it afterwards, whether or not the
// handshake succeeded (see grpc.Server.handleRawConn).
func (g *handshakeConn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		g.by.finished(g)
	}
	return g.Conn.SetDeadline(t)
}
