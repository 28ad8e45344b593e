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

// answers bounds the memory of answers that their clients have not taken. gRPC keeps what it cannot send for as
// long as the connection stays, so a client could ask for much, read nothing, and have all memory.
//
// An answer counts from its first record until gRPC has written its last byte, or its connection has ended:
//
//  1. Operations of a batch wait while their stream has no room. Then the stream is not read on either, and flow
//     control holds its client back. One batch of a stream goes on, or none would ever be answered.
//  2. They wait while the node has no room, and are refused when that takes too long. The room for one answer as
//     large as any is kept from all but one batch at a time, so that not all wait for each other.
//  3. A single read is refused where there is no room for its answer. A write never is: it has happened.
//  4. While there is no room, connections are ended whose clients have taken none of their answers for longer than
//     one may take over HTTP. With room for all, a client may read as late as it likes.
type answers struct {
	room     *shares // bytes, shared by applications, but for the largest answer's
	largest  int
	finisher turn          // to use the largest answer's
	wait     time.Duration // for room, at most
	patience time.Duration // with a client, while others need its room
	bytes    prometheus.Gauge

	mu    sync.Mutex
	open  map[*clientConn]struct{}
	swept time.Time
}

// answersSweep is how often untaken answers are looked through, while there is no room.
const answersSweep = time.Second

func newAnswers(l Limits, bytes prometheus.Gauge) *answers {
	return &answers{
		room: newShares(l.AnswersBytes - l.AnswerBytes), largest: l.AnswerBytes, finisher: newTurn(),
		wait: l.Wait, patience: l.answerTime(), bytes: bytes, open: map[*clientConn]struct{}{},
	}
}

// sweep ends the connections of clients that have taken no answer for too long.
func (a *answers) sweep() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.swept) < answersSweep {
		return
	}
	a.swept = time.Now()
	for conn := range a.open {
		if conn.behind(a.patience) {
			go conn.Close() // over TLS it says goodbye first, to a client that may not listen
		}
	}
}

// turn is had by one batch at a time, which goes on without room.
type turn struct {
	taken chan struct{} // holds one
	freed chan struct{} // holds one when there may be room again
}

func newTurn() turn { return turn{make(chan struct{}, 1), make(chan struct{}, 1)} }

func (t turn) free() {
	select {
	case t.freed <- struct{}{}:
	default:
	}
}

// streamRoom is the room for the answers of one stream.
type streamRoom struct {
	bytes atomic.Int64 // that are free; below zero by what was under way when the last were taken
	turn
}

func newStreamRoom(bytes int) *streamRoom {
	s := &streamRoom{turn: newTurn()}
	s.bytes.Store(int64(bytes))
	return s
}

// answer is one answer's part of that memory. Its methods are safe for concurrent use.
type answer struct {
	in     *answers
	whose  string      // the application that it is for
	stream *streamRoom // nil for a call of its own

	// message is what is sent, size its length, and conn where it goes. They are set before it is sent.
	message proto.Message
	size    int
	conn    *clientConn

	mu       sync.Mutex
	made     int // bytes
	inStream int // of them, which its stream's room is less by: none once it has the turn
	// hasTurn is its stream's, until it is sent; finishes is the node's, until it is made. closed: it has waited
	// for as long as it may, and no record is added.
	hasTurn, finishes, closed, ended bool
}

// hasRoom reports whether there is room for another record.
func (a *answer) hasRoom() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.roomy()
}

func (a *answer) roomy() bool {
	return (a.stream == nil || a.hasTurn || a.stream.bytes.Load() > 0) && (a.finishes || a.in.room.free(a.whose))
}

// await returns when there is. The node's turn is only for a batch that has its stream's: it must not wait any more.
func (a *answer) await(ctx context.Context) (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for !a.closed && !a.roomy() {
		if a.stream != nil && !a.hasTurn {
			always := func() bool { return true }
			a.hasTurn, err = a.in.await(ctx, a.stream.turn, a.roomy, always, nil)
		} else {
			last := func() bool { return a.in.room.left()+a.made >= 0 }
			a.finishes, err = a.in.await(ctx, a.in.finisher, a.roomy, last, time.After(a.in.wait))
		}
		a.closed = err != nil
	}
	if a.closed {
		return ErrTooManyCalls
	}
	return nil
}

// await waits for room, or for the turn to go on without where that may be had, and reports whether it has that.
func (a *answers) await(ctx context.Context, t turn, room, may func() bool, late <-chan time.Time) (turn bool, err error) {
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
		case <-time.After(answersSweep):
		case <-late:
			return false, ErrTooManyCalls
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	t.free() // others may have waited for it too
	return false, nil
}

// add counts the bytes of a record.
func (a *answer) add(bytes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.made += bytes
	a.in.bytes.Add(float64(bytes))
	a.in.room.add(a.whose, bytes)
	if a.stream != nil && !a.hasTurn {
		a.stream.bytes.Add(-int64(bytes))
		a.inStream += bytes
	}
}

func (a *answer) bytes() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.made
}

// finish notes that no record is added any more.
func (a *answer) finish() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.finishes {
		a.finishes = false
		<-a.in.finisher.taken
		a.in.finisher.free()
	}
}

// end gives back what the answer has. It may be called again, and of no answer.
func (a *answer) end() {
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
	a.in.room.leave(a.whose, a.made)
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
func (a *answer) Get(length int) *[]byte { return mem.DefaultBufferPool().Get(length) }

// Put implements mem.BufferPool: gRPC has written the answer, or dropped it with its stream.
func (a *answer) Put(buffer *[]byte) {
	a.conn.taken(a)
	a.end()
	mem.DefaultBufferPool().Put(buffer)
}

// answerCodec is gRPC's codec for messages, but for answers that are accounted for.
type answerCodec struct{ encoding.CodecV2 }

// Marshal implements encoding.CodecV2.
func (c answerCodec) Marshal(v any) (mem.BufferSlice, error) {
	a, ok := v.(*answer)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	buffer := a.Get(a.size)
	written, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend((*buffer)[:0], a.message)
	a.message = nil // its records are not needed while gRPC waits for the client
	if err != nil {
		mem.DefaultBufferPool().Put(buffer)
		a.end()
		return nil, err
	}
	*buffer = written
	a.conn.sends(a)
	return mem.BufferSlice{mem.NewBuffer(buffer, a)}, nil
}

// hold accounts for the answer of a call of its own that is about to be sent.
func (e *Edge) hold(x *Exchange, size int) error {
	if x.held != nil { // since its records were read
		x.held.finish()
		return nil
	}
	a := &answer{in: e.answers, whose: e.known.application(x.sentWith()), made: size}
	if !e.answers.room.take(a.whose, size) {
		e.answers.sweep()
		if !x.writes {
			return e.failer.fail(ErrTooManyCalls)
		}
		e.answers.room.add(a.whose, size)
	}
	e.answers.bytes.Add(float64(size))
	x.held = a
	return nil
}

// sending is what gRPC is given to send for a message: with it goes what was accounted for.
func (e *Edge) sending(ctx context.Context, x *Exchange, reply any) (any, error) {
	message, ok := reply.(proto.Message)
	if !ok {
		return reply, nil
	}
	size := proto.Size(message)
	if mem.IsBelowBufferPoolingThreshold(size) { // gRPC does not say when it has written one
		x.held.end()
		return reply, nil
	}
	if err := e.hold(x, size); err != nil {
		return nil, err
	}
	x.held.message, x.held.size, x.held.conn = message, size, nil // none where the server does not listen by Edge.Listener
	if from, ok := peer.FromContext(ctx); ok {
		if addr, ok := from.Addr.(clientAddr); ok {
			x.held.conn = addr.conn
		}
	}
	return x.held, nil
}

// clientConn is a client's connection, which knows the answers that wait for the client. A nil one knows none.
type clientConn struct {
	net.Conn
	in *answers

	mu      sync.Mutex
	untaken map[*answer]struct{}
	since   time.Time // when it last took one, or the first of these was sent
	ended   bool
}

// clientAddr is the address that a clientConn comes from: what gRPC tells a call of its connection.
type clientAddr struct {
	net.Addr
	conn *clientConn
}

// Listener is a port for native gRPC, whose connections give back the memory of their answers when they end.
func (e *Edge) Listener(l net.Listener) net.Listener { return clientListener{l, e.answers} }

type clientListener struct {
	net.Listener
	answers *answers
}

// Accept implements net.Listener.
func (l clientListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &clientConn{Conn: conn, in: l.answers, untaken: map[*answer]struct{}{}}
	l.answers.mu.Lock()
	defer l.answers.mu.Unlock()
	l.answers.open[c] = struct{}{}
	return c, nil
}

// RemoteAddr implements net.Conn.
func (c *clientConn) RemoteAddr() net.Addr { return clientAddr{c.Conn.RemoteAddr(), c} }

// Close implements net.Conn. gRPC drops the answers that it has begun to write without a word.
func (c *clientConn) Close() error {
	c.in.mu.Lock()
	delete(c.in.open, c)
	c.in.mu.Unlock()
	c.mu.Lock()
	untaken := c.untaken
	c.untaken, c.ended = nil, true
	c.mu.Unlock()
	for a := range untaken {
		a.end()
	}
	return c.Conn.Close()
}

// sends notes that an answer waits for the client.
func (c *clientConn) sends(a *answer) {
	if c == nil {
		return
	}
	c.mu.Lock()
	ended := c.ended
	if !ended {
		if len(c.untaken) == 0 {
			c.since = time.Now()
		}
		c.untaken[a] = struct{}{}
	}
	c.mu.Unlock()
	if ended {
		a.end()
	}
}

// taken notes that an answer waits no more.
func (c *clientConn) taken(a *answer) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.untaken, a)
	c.since = time.Now()
}

// behind reports whether answers wait for the client, and it has taken none for longer than that.
func (c *clientConn) behind(patience time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.untaken) > 0 && time.Since(c.since) > patience
}
