package edge

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
)

// responseBudget bounds the memory of responses that clients have not yet read. gRPC buffers unsent data for the life of the
// connection, so a client that never reads could otherwise exhaust memory.
//
// A response counts from its first record until gRPC has written its last byte or the connection closes:
//
//  1. Batch operations wait while their stream is over budget, and flow control then slows the client. One batch per
//     stream continues, to guarantee progress.
//  2. They also wait while the node is over budget, and are rejected after a timeout. Memory for one response of the
//     maximum size is reserved for one batch at a time, to prevent deadlock.
//  3. A single read is rejected if its response does not fit. A write never is, because it has been applied.
//  4. While memory is short, a connection is closed if its client has read nothing for longer than the HTTP write
//     timeout.
type responseBudget struct {
	room     *shares // bytes, excluding the reserve
	largest  int
	finisher turn          // permission to use the reserve
	wait     time.Duration // the longest wait for memory
	patience time.Duration // how long a client may stall while memory is short
	bytes    prometheus.Gauge

	mu    sync.Mutex
	open  map[*clientConn]struct{}
	swept time.Time
}

// stallCheckInterval is the interval between checks for stalled clients while memory is short.
const stallCheckInterval = time.Second

func newResponseBudget(l Limits, bytes prometheus.Gauge) *responseBudget {
	return &responseBudget{
		room: newShares(l.TotalResponseBytes - l.ResponseBytes), largest: l.ResponseBytes, finisher: newTurn(),
		wait: l.Wait, patience: l.writeTimeout(), bytes: bytes, open: map[*clientConn]struct{}{},
	}
}

// sweep closes the connections of stalled clients.
func (a *responseBudget) sweep() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.swept) < stallCheckInterval {
		return
	}
	a.swept = time.Now()
	for conn := range a.open {
		if conn.stalled(a.patience) {
			go conn.Close() // may block while sending the TLS alert
		}
	}
}

// turn lets one batch at a time exceed a budget.
type turn struct {
	taken chan struct{} // full while a batch has the turn
	freed chan struct{} // signals that memory may be available
}

func newTurn() turn { return turn{make(chan struct{}, 1), make(chan struct{}, 1)} }

func (t turn) free() {
	select {
	case t.freed <- struct{}{}:
	default:
	}
}

// streamBudget is the response budget of one stream.
type streamBudget struct {
	bytes atomic.Int64 // free bytes; operations in progress can make it negative
	turn
}

func newStreamBudget(bytes int) *streamBudget {
	s := &streamBudget{turn: newTurn()}
	s.bytes.Store(int64(bytes))
	return s
}

// responseMemory tracks the memory of one response. It is safe for concurrent use.
type responseMemory struct {
	in          *responseBudget
	application string        // the application
	stream      *streamBudget // nil for a unary request

	// message, size and conn are set just before the response is sent.
	message proto.Message
	size    int
	conn    *clientConn

	mu       sync.Mutex
	made     int // bytes
	inStream int // bytes charged to the stream, which stops once hasTurn is set
	// hasTurn holds the stream's turn until the response is sent. finishes holds the node's turn until it is built.
	// closed means that a wait failed, so no more records are added.
	hasTurn, finishes, closed, ended bool
}

// hasRoom reports whether another record may be added.
func (a *responseMemory) hasRoom() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.hasRoomLocked()
}

func (a *responseMemory) hasRoomLocked() bool {
	return (a.stream == nil || a.hasTurn || a.stream.bytes.Load() > 0) && (a.finishes || a.in.room.free(a.application))
}

// await blocks until another record may be added. A batch takes its stream's turn before the node's, so that the holder
// of the node's turn never waits.
func (a *responseMemory) await(ctx context.Context) (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for !a.closed && !a.hasRoomLocked() {
		if a.stream != nil && !a.hasTurn {
			always := func() bool { return true }
			a.hasTurn, err = a.in.await(ctx, a.stream.turn, a.hasRoomLocked, always, nil)
		} else {
			last := func() bool { return a.in.room.left()+a.made >= 0 }
			a.finishes, err = a.in.await(ctx, a.in.finisher, a.hasRoomLocked, last, time.After(a.in.wait))
		}
		a.closed = err != nil
	}
	if a.closed {
		return ErrTooManyCalls
	}
	return nil
}

// await waits until room reports true, or until it gets the turn, which it tries only while may reports true. It
// reports whether it took the turn.
func (a *responseBudget) await(ctx context.Context, t turn, room, may func() bool, late <-chan time.Time) (turn bool, err error) {
	for !room() {
		a.sweep()
		taken := t.taken
		if !may() {
			taken = nil
		}
		select {
		case taken <- struct{}{}:
			return true, nil
		case <-t.freed:
		case <-time.After(stallCheckInterval):
		case <-late:
			return false, ErrTooManyCalls
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	t.free() // wake the next waiter
	return false, nil
}

// add counts the bytes of a record.
func (a *responseMemory) add(bytes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.made += bytes
	a.in.bytes.Add(float64(bytes))
	a.in.room.add(a.application, bytes)
	if a.stream != nil && !a.hasTurn {
		a.stream.bytes.Add(-int64(bytes))
		a.inStream += bytes
	}
}

func (a *responseMemory) bytes() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.made
}

// finish marks the response as complete.
func (a *responseMemory) finish() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.finishes {
		a.finishes = false
		<-a.in.finisher.taken
		a.in.finisher.free()
	}
}

// end releases the response's memory. It is idempotent, and a may be nil.
func (a *responseMemory) end() {
	if a == nil {
		return
	}
	a.finish()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended {
		return
	}
	a.ended = true
	a.in.bytes.Sub(float64(a.made))
	a.in.room.leave(a.application, a.made)
	a.in.finisher.free()
	if a.stream == nil {
		return
	}
	a.stream.bytes.Add(int64(a.inStream))
	if a.hasTurn {
		<-a.stream.taken
	}
	a.stream.free()
}

// Get implements mem.BufferPool.
func (a *responseMemory) Get(length int) *[]byte { return mem.DefaultBufferPool().Get(length) }

// Put implements mem.BufferPool. gRPC calls it once it has written or dropped the response.
func (a *responseMemory) Put(buffer *[]byte) {
	a.conn.removeUnread(a)
	a.end()
	mem.DefaultBufferPool().Put(buffer)
}

// trackingCodec extends gRPC's codec to responses whose memory is tracked.
type trackingCodec struct{ encoding.CodecV2 }

// Marshal implements encoding.CodecV2.
func (c trackingCodec) Marshal(v any) (mem.BufferSlice, error) {
	a, ok := v.(*responseMemory)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	buffer := a.Get(a.size)
	written, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend((*buffer)[:0], a.message)
	a.message = nil // free the records while gRPC waits for the client
	if err != nil {
		mem.DefaultBufferPool().Put(buffer)
		a.end()
		return nil, err
	}
	*buffer = written
	a.conn.addUnread(a)
	return mem.BufferSlice{mem.NewBuffer(buffer, a)}, nil
}

// reserveResponse reserves memory for a response that is about to be sent.
func (e *Edge) reserveResponse(x *Exchange, size int) error {
	if x.memory != nil { // reserved as its records were read
		x.memory.finish()
		return nil
	}
	a := &responseMemory{in: e.responses, application: e.credentials.application(x.root()), made: size}
	if !e.responses.room.take(a.application, size) {
		e.responses.sweep()
		if !x.writes {
			return e.failer.fail(ErrTooManyCalls)
		}
		e.responses.room.add(a.application, size)
	}
	e.responses.bytes.Add(float64(size))
	x.memory = a
	return nil
}

// trackResponse wraps a response for gRPC, so that its memory is released once it has been written.
func (e *Edge) trackResponse(ctx context.Context, x *Exchange, reply any) (any, error) {
	message, ok := reply.(proto.Message)
	if !ok {
		return reply, nil
	}
	size := proto.Size(message)
	if mem.IsBelowBufferPoolingThreshold(size) { // gRPC does not return small buffers
		x.memory.end()
		return reply, nil
	}
	if err := e.reserveResponse(x, size); err != nil {
		return nil, err
	}
	x.memory.message, x.memory.size, x.memory.conn = message, size, nil // conn stays nil without Edge.Listener
	if from, ok := peer.FromContext(ctx); ok {
		if addr, ok := from.Addr.(clientAddr); ok {
			x.memory.conn = addr.conn
		}
	}
	return x.memory, nil
}

// clientConn is a connection that tracks its unread responses. A nil *clientConn tracks nothing.
type clientConn struct {
	net.Conn
	in *responseBudget

	mu     sync.Mutex
	unread map[*responseMemory]struct{}
	since  time.Time // when the client last made progress or had nothing to read
	ended  bool
}

// clientAddr carries the connection to a handler, to which gRPC passes only the peer address.
type clientAddr struct {
	net.Addr
	conn *clientConn
}

// Listener wraps a gRPC listener, so that closing a connection releases the memory of its responses.
func (e *Edge) Listener(l net.Listener) net.Listener {
	return clientListener{limitedListener{l, e.connections}, e.responses}
}

type clientListener struct {
	net.Listener
	results *responseBudget
}

// Accept implements net.Listener.
func (l clientListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &clientConn{Conn: conn, in: l.results, unread: map[*responseMemory]struct{}{}}
	l.results.mu.Lock()
	defer l.results.mu.Unlock()
	l.results.open[c] = struct{}{}
	return c, nil
}

// RemoteAddr implements net.Conn.
func (c *clientConn) RemoteAddr() net.Addr { return clientAddr{c.Conn.RemoteAddr(), c} }

// Close implements net.Conn. It releases all responses, because gRPC does not return partly written buffers.
func (c *clientConn) Close() error {
	c.in.mu.Lock()
	delete(c.in.open, c)
	c.in.mu.Unlock()
	c.mu.Lock()
	untaken := c.unread
	c.unread, c.ended = nil, true
	c.mu.Unlock()
	for a := range untaken {
		a.end()
	}
	return c.Conn.Close()
}

// addUnread registers an unread response.
func (c *clientConn) addUnread(a *responseMemory) {
	if c == nil {
		return
	}
	c.mu.Lock()
	ended := c.ended
	if !ended {
		if len(c.unread) == 0 {
			c.since = time.Now()
		}
		c.unread[a] = struct{}{}
	}
	c.mu.Unlock()
	if ended {
		a.end()
	}
}

// removeUnread unregisters a response.
func (c *clientConn) removeUnread(a *responseMemory) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.unread, a)
	c.since = time.Now()
}

// stalled reports whether the client has unread responses and has made no progress for longer than patience.
func (c *clientConn) stalled(patience time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unread) > 0 && time.Since(c.since) > patience
}
