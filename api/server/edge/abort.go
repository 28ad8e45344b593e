package edge

import (
	"net"
	"net/http"
)

// abort ends a response that has begun, so that the client cannot mistake it for a complete one. It does not return.
//
// HTTP/1.0 has no chunks, so closing the connection is how a response without a length ends normally. The connection is
// therefore reset, below TLS and without its closing alert.
func (c *routeCall) abort() {
	if !c.r.ProtoAtLeast(1, 1) {
		if conn, _, err := c.control.Hijack(); err == nil {
			reset(conn)
		}
	}
	panic(http.ErrAbortHandler)
}

// reset closes a connection with a TCP reset.
func reset(conn net.Conn) {
	defer conn.Close() // the wrappers release their state
	for {
		wrapper, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = wrapper.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is already closed
	}
	_ = conn.Close()
}
