package main

import (
	"net"
	"sync"
	"time"
)

// handshakes is a gRPC listener that can close connections whose handshake is incomplete. A stopping gRPC server waits
// for all handshakes before it drains other clients, so one silent connection would delay the node's shutdown.
type handshakes struct {
	net.Listener

	mu    sync.Mutex
	over  bool
	under map[*greeted]struct{}
}

// Accept implements net.Listener.
func (h *handshakes) Accept() (net.Conn, error) {
	conn, err := h.Listener.Accept()
	if err != nil {
		return nil, err
	}
	g := &greeted{Conn: conn, by: h}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.over {
		_ = conn.Close() // gRPC sees the failure on first use
		return g, nil
	}
	h.under[g] = struct{}{}
	return g, nil
}

// cut aborts all current and future handshakes.
func (h *handshakes) cut() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.over = true
	for g := range h.under {
		_ = g.Conn.Close()
	}
	clear(h.under)
}

func (h *handshakes) through(g *greeted) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.under, g)
}

// greeted is a connection that notifies its listener when the gRPC handshake ends.
type greeted struct {
	net.Conn
	by *handshakes
}

// SetDeadline implements net.Conn. gRPC sets a deadline for the handshake and clears it afterwards, whether or not the
// handshake succeeded (see grpc.Server.handleRawConn).
func (g *greeted) SetDeadline(t time.Time) error {
	if t.IsZero() {
		g.by.through(g)
	}
	return g.Conn.SetDeadline(t)
}
