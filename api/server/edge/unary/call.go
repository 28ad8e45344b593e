package unary

import (
	"context"
	"encoding/binary"
	"math"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// call is a direct call. One worker runs its method and writes its response.
type call struct {
	conn *conn
	id   uint32
	request
	method  method
	message []byte
	ctx     context.Context
	cancel  context.CancelFunc

	// The connection's lock guards these.
	credit          int64 // stream window updates received, minus bytes sent
	header, trailer metadata.MD
	headerSent      bool
	ended           bool // the stream is closed: no frame may follow
}

// newCall returns nil for a request that is left to gRPC.
func (c *conn) newCall(id uint32, fields []hpack.HeaderField, message []byte) *call {
	r, ok := parseRequest(fields)
	m, known := c.server.methods[r.path]
	if !ok || !known {
		return nil
	}
	return &call{conn: c, id: id, request: r, method: m, message: message}
}

// begin starts a call. mu is held.
func (c *conn) begin(call *call) {
	if call.timeout > 0 {
		call.ctx, call.cancel = context.WithTimeout(c.ctx, call.timeout)
	} else {
		call.ctx, call.cancel = context.WithCancel(c.ctx)
	}
	c.calls[call.id], c.lastDirectID = call, call.id
	c.running++
	c.server.workers.run(call.run)
}

func (call *call) run() {
	c, config := call.conn, &call.conn.server.config
	stopDeadline := func() bool { return false }
	if call.timeout > 0 {
		stopDeadline = context.AfterFunc(call.ctx, call.expire)
	}
	ctx := grpc.NewContextWithServerTransportStream(metadata.NewIncomingContext(call.ctx, call.metadata), call)
	if config.Context != nil {
		ctx = config.Context(ctx, call.metadata)
	}
	reply, err := call.method.handler(call.method.service, ctx, call.decode, config.Interceptor)
	var message mem.BufferSlice
	if err == nil {
		message, err = call.encode(reply)
	}
	outcome, ok := status.FromError(err)
	if !ok {
		outcome = status.FromContextError(err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		call.sendMessage(message)
		c.mu.Unlock()
		message.Free() // calls back into the codec
		c.mu.Lock()
	}
	stopDeadline()
	call.sendStatus(outcome)
	c.flush()
	c.running--
	c.leave()
}

func (call *call) decode(request any) error {
	message := mem.BufferSlice{mem.SliceBuffer(call.message)}
	call.message = nil
	if err := call.conn.server.config.Codec.Unmarshal(message, request); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

func (call *call) encode(reply any) (mem.BufferSlice, error) {
	message, err := call.conn.server.config.Codec.Marshal(reply)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	if size := message.Len(); size > math.MaxInt32 {
		message.Free()
		return nil, status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", size, math.MaxInt32)
	}
	return message, nil
}

// expire ends a call whose deadline has passed, whether or not its method notices.
func (call *call) expire() {
	call.conn.mu.Lock()
	defer call.conn.mu.Unlock()
	call.reset(http2.ErrCodeCancel)
}

// Method implements grpc.ServerTransportStream.
func (call *call) Method() string { return call.path }

// SetHeader implements grpc.ServerTransportStream.
func (call *call) SetHeader(md metadata.MD) error {
	call.conn.mu.Lock()
	defer call.conn.mu.Unlock()
	return add(&call.header, md, call.headerSent || call.ended)
}

// SendHeader implements grpc.ServerTransportStream.
func (call *call) SendHeader(md metadata.MD) error {
	call.conn.mu.Lock()
	defer call.conn.mu.Unlock()
	if err := add(&call.header, md, call.headerSent || call.ended); err != nil {
		return err
	}
	call.sendHeader()
	call.conn.flushAsync()
	return nil
}

// SetTrailer implements grpc.ServerTransportStream.
func (call *call) SetTrailer(md metadata.MD) error {
	call.conn.mu.Lock()
	defer call.conn.mu.Unlock()
	return add(&call.trailer, md, call.ended)
}

func add(to *metadata.MD, md metadata.MD, sent bool) error {
	if sent {
		return status.Error(codes.Internal, "the metadata has been sent")
	}
	if *to == nil {
		*to = make(metadata.MD, len(md))
	}
	for name, values := range md {
		(*to)[name] = append((*to)[name], values...)
	}
	return nil
}

// The methods below are called with the connection's lock held.

// end closes the stream and cancels the context.
func (call *call) end() {
	call.ended = true
	delete(call.conn.calls, call.id)
	call.cancel()
	call.conn.writable.Broadcast()
}

// reset ends an open call and sends RST_STREAM.
func (call *call) reset(code http2.ErrCode) {
	c := call.conn
	if !call.ended {
		call.end()
		c.out.queue(appendWord(c.out.buffer(), http2.FrameRSTStream, call.id, uint32(code)))
		c.flushAsync()
	}
}

func (call *call) sendHeader() {
	if !call.headerSent {
		call.headerSent = true
		var room [256]byte
		call.sendBlock(block{encoded: room[:0]}.response(call.contentType).metadata(call.header), false)
	}
}

func (call *call) sendBlock(b block, endStream bool) {
	c := call.conn
	for !call.ended && c.out.length() >= queueBytes {
		c.await()
	}
	if b.size > c.client.headerBytes {
		call.reset(http2.ErrCodeInternal)
	}
	if !call.ended {
		c.out.queue(appendBlock(c.out.buffer(), call.id, b.encoded, endStream))
		c.pings = pingsPerResponse
	}
}

// sendMessage queues the headers and a message, subject to flow control.
func (call *call) sendMessage(message mem.BufferSlice) {
	c := call.conn
	call.sendHeader()
	var head [messageHeadBytes]byte
	binary.BigEndian.PutUint32(head[1:], uint32(message.Len()))
	piece, left := head[:], int64(len(head)+message.Len())
	for left > 0 && !call.ended {
		n := min(left, frameBytes, c.out.window, c.client.streamWindow+call.credit)
		if n <= 0 || c.out.length() >= queueBytes {
			c.await()
			continue
		}
		left, call.credit = left-n, call.credit-n
		c.out.window, c.out.borrowed = c.out.window-n, c.out.borrowed+n
		frames := appendHead(c.out.buffer(), int(n), http2.FrameData, 0, call.id)
		for n > 0 {
			if len(piece) == 0 {
				piece, message = message[0].ReadOnlyData(), message[1:]
			}
			some := min(n, int64(len(piece)))
			frames, piece, n = append(frames, piece[:some]...), piece[some:], n-some
		}
		c.out.queue(frames)
		c.pings = pingsPerResponse
	}
}

// sendStatus queues the trailers and ends the call.
func (call *call) sendStatus(outcome *status.Status) {
	var room [256]byte
	b := block{encoded: room[:0]}
	if len(call.header) > 0 {
		call.sendHeader()
	} else if !call.headerSent {
		b = b.response(call.contentType)
	}
	call.sendBlock(b.status(outcome, call.trailer), true)
	call.end()
}
