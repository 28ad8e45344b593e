package edge

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	protobuf "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// inboundTracker tracks gRPC messages that are still arriving. The caller is authenticated only once the message is complete,
// so any client can hold memory until then. Slow messages are therefore limited in number and duration, and the oldest
// are cancelled first.
//
// Requests with known, unexpired credentials get longer before they count as slow, because an application's concurrent
// requests share its link. They are not exempt, or one token would be enough to exhaust a node's memory.
type inboundTracker struct {
	applicationOf func(metadata.MD) string // the application, or "" if unknown
	most          int                      // the maximum number of slow messages
	within        time.Duration            // the time limit for one message
	bytes         int                      // the size limit for one message
	// If set, sending wraps a response so that its memory is tracked.
	sending func(context.Context, *Exchange, any) (any, error)

	mu       sync.Mutex
	pending  map[*inboundMessage]struct{}
	sweeping bool
}

// inboundSweep is the interval between checks for slow messages.
const inboundSweep = time.Second

// inboundMessage is the context of a request whose message can be cancelled.
type inboundMessage struct {
	context.Context
	cutOff context.CancelCauseFunc
	header metadata.MD
	began  time.Time
}

type inboundKey struct{}

// Value implements context.Context.
func (r *inboundMessage) Value(key any) any {
	switch key {
	case inboundKey{}:
		return r
	case sentKey{}:
		return r.header
	}
	return r.Context.Value(key)
}

func newInboundTracker(l Limits, whose func(metadata.MD) string) *inboundTracker {
	return &inboundTracker{applicationOf: whose, most: max(1, l.BodiesBytes/l.MessageBytes), within: l.RequestTime, bytes: l.MessageBytes, pending: map[*inboundMessage]struct{}{}}
}

// begin is a tap.ServerInHandle. It runs when a request's headers arrive.
func (r *inboundTracker) begin(ctx context.Context, call *tap.Info) (context.Context, error) {
	ctx, cutOff := context.WithCancelCause(ctx)
	one := &inboundMessage{Context: ctx, cutOff: cutOff, header: call.Header}
	r.await(one)
	return one, nil
}

// await starts tracking a message.
func (r *inboundTracker) await(one *inboundMessage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	one.began = time.Now()
	r.pending[one] = struct{}{}
	if !r.sweeping {
		r.sweeping = true
		time.AfterFunc(inboundSweep, r.sweep)
	}
}

// again starts tracking the next message of a stream.
func (r *inboundTracker) again(ctx context.Context) {
	if one, ok := ctx.Value(inboundKey{}).(*inboundMessage); ok {
		r.await(one)
	}
}

// end stops tracking a message that has arrived.
func (r *inboundTracker) end(ctx context.Context) {
	if one, ok := ctx.Value(inboundKey{}).(*inboundMessage); ok {
		r.mu.Lock()
		delete(r.pending, one)
		r.mu.Unlock()
	}
}

// sweep cancels messages that exceed the time limit, and the oldest of those over the total or an application's share.
func (r *inboundTracker) sweep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	var slow []*inboundMessage
	for one := range r.pending {
		switch age := time.Since(one.began); {
		case one.Err() != nil: // the client has disconnected
			delete(r.pending, one)
		case age >= r.within/3 || age >= inboundSweep && r.applicationOf(one.header) == "": // a known caller has longer
			slow = append(slow, one)
		}
	}
	slices.SortFunc(slow, func(a, b *inboundMessage) int { return b.began.Compare(a.began) })
	kept := newShares(r.most)
	for _, one := range slow {
		if time.Since(one.began) >= r.within || !kept.take(r.applicationOf(one.header), 1) {
			one.cutOff(errSlowMessage)
			delete(r.pending, one)
		}
	}
	if r.sweeping = len(r.pending) > 0; r.sweeping {
		time.AfterFunc(inboundSweep, r.sweep)
	}
}

// unary is a grpc.UnaryServerInterceptor. It creates the request's Exchange and tracks the memory of the response.
func (r *inboundTracker) unary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	r.end(ctx)
	x := exchangeOf(ctx)
	x.message, _ = request.(proto.Message)
	resp, err := handler(withExchange(ctx, x), request)
	if err != nil || r.sending == nil {
		x.memory.end()
		return resp, err
	}
	return r.sending(ctx, x, resp)
}

// stream is a grpc.StreamServerInterceptor. The locator authenticates before it reads, so its clients may pause between
// messages. On other streams the pause counts against the time limit.
func (r *inboundTracker) stream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	receiving := receivingStream{stream, r}
	if info.FullMethod != vertebrav1.Locator_Stream_FullMethodName {
		return handler(server, receiving)
	}
	r.end(stream.Context())
	if in, ok := grpc.ServerTransportStreamFromContext(stream.Context()).(framedStream); ok {
		return handler(server, pausingStream{receiving, in})
	}
	return handler(server, receiving)
}

type receivingStream struct {
	grpc.ServerStream
	receipts *inboundTracker
}

// RecvMsg implements grpc.ServerStream.
func (s receivingStream) RecvMsg(m any) error {
	s.receipts.again(s.Context())
	defer s.receipts.end(s.Context())
	return s.ServerStream.RecvMsg(m)
}

// SendMsg implements grpc.ServerStream. The locator's responses are already tracked.
func (s receivingStream) SendMsg(m any) error {
	if _, accounted := m.(*responseMemory); accounted || s.receipts.sending == nil {
		return s.ServerStream.SendMsg(m)
	}
	m, err := s.receipts.sending(s.Context(), exchangeOf(s.Context()), m)
	if err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// framedStream is an unofficial interface of gRPC's transport. If gRPC drops it, idle streams time out and
// TestHalfAMessageInALocatorStream fails.
type framedStream interface {
	ReadMessageHeader(head []byte) error
	Read(bytes int) (mem.BufferSlice, error)
}

// pausingStream lets a client pause between messages but not within one. gRPC's RecvMsg cannot distinguish the two, so
// it reads the message header and body separately.
type pausingStream struct {
	receivingStream
	in framedStream
}

// errSlowMessage ends a stream that was cut off within a message.
var errSlowMessage = status.Error(codes.ResourceExhausted, "a message was on its way for too long")

// RecvMsg implements grpc.ServerStream.
func (s pausingStream) RecvMsg(m any) error {
	var head [5]byte // whether the message is compressed, and its length
	if err := s.in.ReadMessageHeader(head[:]); err != nil {
		return err
	}
	length := int64(binary.BigEndian.Uint32(head[1:]))
	switch {
	case head[0] != 0:
		return status.Error(codes.Unimplemented, "no message is decompressed")
	case length > int64(s.receipts.bytes):
		return status.Errorf(codes.ResourceExhausted, "a message has at most %d bytes", s.receipts.bytes)
	}
	s.receipts.again(s.Context())
	defer s.receipts.end(s.Context())
	message, err := s.in.Read(int(length))
	switch {
	case errors.Is(context.Cause(s.Context()), errSlowMessage):
		return errSlowMessage
	case err != nil && s.Context().Err() == nil:
		return status.Error(codes.Internal, "a message ended before its end")
	case err != nil:
		return err
	}
	defer message.Free()
	if encoding.GetCodecV2(protobuf.Name).Unmarshal(message, m) != nil {
		return status.Error(codes.Internal, "a message is none of this method")
	}
	return nil
}
