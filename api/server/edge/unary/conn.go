package unary

import (
	"context"
	"math"
	"net"
	"sync"
)

// HTTP/2's own sizes.
const (
	frameHeadBytes = 9
	frameBytes     = 16 << 10 // of a frame's payload; every peer accepts that, and gRPC's server no more
	firstWindow    = 1<<16 - 1
	tableBytes     = 4096 // of HPACK's dynamic table
)

// conn is a client's connection as gRPC's server sees it: the direct calls are missing from what it reads (read.go),
// and their answers go between the frames that it writes (write.go).
//
// One goroutine at a time has the turn to read and owns in; one at a time writes to the socket. Neither holds mu
// meanwhile, which guards everything else.
type conn struct {
	net.Conn
	server *Server
	ctx    context.Context // has the peer, and never ends
	in     input

	mu  sync.Mutex
	err error // why the connection is over

	closing, closed bool

	reading   bool      // a goroutine has the turn
	forwarded []byte    // frames that gRPC has yet to read
	readable  sync.Cond // there are some, or the turn is free

	out      output
	writable sync.Cond // there is window or room, or a call has ended

	calls     map[uint32]*call    // direct calls whose streams are open
	running   int                 // direct calls that have not returned, cancelled ones too
	streams   map[uint32]struct{} // open streams of gRPC's
	lastTaken uint32              // the latest direct call
	draining  bool                // gRPC has sent GOAWAY
	pings     int                 // how many more are answered here
	client    settings
}

// settings are the client's.
type settings struct {
	streamWindow int64
	headerBytes  int64
	smallTable   bool // the next header block has to announce that, which gRPC's encoder alone can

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

// Close implements net.Conn. A server that stops gracefully closes a connection when its own streams have ended, so
// Close then waits for the direct calls. gRPC reads on meanwhile, and Server.Stop or a second Close ends the wait.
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

// leave tells the server once nothing is left of the connection. mu is held.
func (c *conn) leave() {
	if c.closed && c.running == 0 {
		c.server.forget(c)
	}
}
