package unary

import (
	"context"
	"math"
	"net"
	"sync"
)

// Sizes defined by HTTP/2.
const (
	frameHeadBytes = 9
	frameBytes     = 16 << 10 // the default maximum payload, which gRPC's server also uses
	firstWindow    = 1<<16 - 1
	tableBytes     = 4096 // of HPACK's dynamic table
)

// conn is a client connection as gRPC's server sees it. Read removes the frames of direct calls, and their responses
// are interleaved with the frames passed to Write.
//
// At most one goroutine reads the socket, and it owns in. At most one writes to it. Neither holds mu during I/O. mu
// guards all other state.
type conn struct {
	net.Conn
	server *Server
	ctx    context.Context // carries the peer; never cancelled
	in     input

	mu  sync.Mutex
	err error // the permanent error, once the connection has failed

	closing, closed bool

	reading   bool      // a goroutine is reading the socket
	forwarded []byte    // frames that gRPC has yet to read
	readable  sync.Cond // signals forwarded frames, or the end of a read

	out      output
	writable sync.Cond // signals window or queue space, or the end of a call

	calls        map[uint32]*call    // direct calls whose streams are open
	running      int                 // direct calls that have not returned, cancelled ones too
	streams      map[uint32]struct{} // open streams that gRPC serves
	lastDirectID uint32              // stream ID of the latest direct call
	draining     bool                // gRPC has sent GOAWAY
	pings        int                 // pings that may still be acknowledged without gRPC
	client       settings
}

// settings holds the client's HTTP/2 settings.
type settings struct {
	streamWindow int64
	headerBytes  int64
	smallTable   bool // requires a table size update, which only gRPC's encoder can send

	received, acknowledged int // SETTINGS frames
}

func newConn(ctx context.Context, s *Server, socket net.Conn) *conn {
	c := &conn{
		Conn: socket, server: s, ctx: ctx, calls: map[uint32]*call{}, streams: map[uint32]struct{}{},
		out:    output{buffers: &s.buffers, window: firstWindow},
		client: settings{streamWindow: firstWindow, headerBytes: math.MaxInt64},
	}
	c.readable.L, c.writable.L = &c.mu, &c.mu
	c.in.open(socket, s.config.HeaderBytes)
	return c
}

// Close implements net.Conn. In a graceful stop, gRPC calls it as soon as its own streams have ended, so it waits for
// the direct calls while gRPC keeps reading. Server.Stop or a second Close ends the wait.
func (c *conn) Close() error {
	c.mu.Lock()
	patient := c.out.graceful && !c.closing
	c.closing = true
	for patient && c.err == nil && (len(c.calls) > 0 || c.out.writing) {
		c.writable.Wait()
	}
	c.fail(net.ErrClosed)
	c.closed = true
	c.leave()
	c.mu.Unlock()
	return c.Conn.Close()
}

// hasCalls reports whether a call is open, or its response is still being sent.
func (c *conn) hasCalls() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls)+len(c.streams) > 0 || c.out.writing
}

// fail cancels the direct calls and wakes every goroutine that waits. mu is held.
func (c *conn) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	for _, call := range c.calls {
		call.end()
	}
	c.readable.Broadcast()
	c.writable.Broadcast()
}

// leave removes c from the server once it is closed and its calls have returned. mu is held.
func (c *conn) leave() {
	if c.closed && c.running == 0 {
		c.server.forget(c)
	}
}
