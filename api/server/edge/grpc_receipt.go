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

// receipts are the messages that are on their way in gRPC calls. Who calls is found out once
// a message is here: until then anybody may have as much memory held as it may be large. So
// those that take long are bounded, in number and in time; whoever is cut off began first.
//
// Whose credentials are good may take longer before it is asked how many they are: hundreds of calls that an
// application makes at once share its line, and are slow together.
//
// The rejected try: not to look at calls with credentials that were good before, which saves up to a
// twentieth of a read. A token that had long ended was enough to fill a node's memory.
type receipts struct {
	whose  func(metadata.MD) string // the application that has the credentials, "" for strangers
	most   int                      // that take longer than receiptSweep, or patience
	within time.Duration            // in which each has to be here
	bytes  int                      // of a message, at most
	// sending accounts for an answer and returns what gRPC is to send; nil sends it as it is.
	sending func(context.Context, *Exchange, any) (any, error)

	mu       sync.Mutex
	coming   map[*receipt]struct{}
	sweeping bool
}

// receiptSweep is how often receipts are looked through, while there are any.
const receiptSweep = time.Second

// receipt is a call's context, in which its message is waited for.
type receipt struct {
	context.Context
	cutOff context.CancelCauseFunc
	header metadata.MD
	began  time.Time
}

type receiptKey struct{}

// Value implements context.Context.
func (r *receipt) Value(key any) any {
	switch key {
	case receiptKey{}:
		return r
	case sentKey{}:
		return r.header
	}
	return r.Context.Value(key)
}

func newReceipts(l Limits, whose func(metadata.MD) string) *receipts {
	return &receipts{whose: whose, most: max(1, l.BodiesBytes/l.MessageBytes), within: l.RequestTime, bytes: l.MessageBytes, coming: map[*receipt]struct{}{}}
}

// begin is a tap.ServerInHandle: a call has come, and its message has not.
func (r *receipts) begin(ctx context.Context, call *tap.Info) (context.Context, error) {
	ctx, cutOff := context.WithCancelCause(ctx)
	one := &receipt{Context: ctx, cutOff: cutOff, header: call.Header}
	r.await(one)
	return one, nil
}

// await has a call count among those whose message is on its way.
func (r *receipts) await(one *receipt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	one.began = time.Now()
	r.coming[one] = struct{}{}
	if !r.sweeping {
		r.sweeping = true
		time.AfterFunc(receiptSweep, r.sweep)
	}
}

// again notes that one more message of a context's call is on its way.
func (r *receipts) again(ctx context.Context) {
	if one, ok := ctx.Value(receiptKey{}).(*receipt); ok {
		r.await(one)
	}
}

// end notes that the message of a context's call is here.
func (r *receipts) end(ctx context.Context) {
	if one, ok := ctx.Value(receiptKey{}).(*receipt); ok {
		r.mu.Lock()
		delete(r.coming, one)
		r.mu.Unlock()
	}
}

// sweep cuts off what takes too long, and the oldest of what is too many: in all, or of one application.
func (r *receipts) sweep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	var slow []*receipt
	for one := range r.coming {
		switch age := time.Since(one.began); {
		case one.Err() != nil: // the client has gone
			delete(r.coming, one)
		case age >= r.within/3 || age >= receiptSweep && r.whose(one.header) == "": // a known caller has longer
			slow = append(slow, one)
		}
	}
	slices.SortFunc(slow, func(a, b *receipt) int { return b.began.Compare(a.began) })
	kept := newShares(r.most)
	for _, one := range slow {
		if time.Since(one.began) >= r.within || !kept.take(r.whose(one.header), 1) {
			one.cutOff(errSlowMessage)
			delete(r.coming, one)
		}
	}
	if r.sweeping = len(r.coming) > 0; r.sweeping {
		time.AfterFunc(receiptSweep, r.sweep)
	}
}

// unary is a grpc.UnaryServerInterceptor, which is called when the message is here. It makes the call's
// exchange, as the gateway does for a request over HTTP, and accounts for the answer.
func (r *receipts) unary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	r.end(ctx)
	x := exchangeOf(ctx)
	x.message, _ = request.(proto.Message)
	answer, err := handler(withExchange(ctx, x), request)
	if err != nil || r.sending == nil {
		x.held.end()
		return answer, err
	}
	return r.sending(ctx, x, answer)
}

// stream is a grpc.StreamServerInterceptor. The locator finds out who calls before it reads, and
// its clients may then pause between messages; of all others each message is waited for.
func (r *receipts) stream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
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
	receipts *receipts
}

// RecvMsg implements grpc.ServerStream.
func (s receivingStream) RecvMsg(m any) error {
	s.receipts.again(s.Context())
	defer s.receipts.end(s.Context())
	return s.ServerStream.RecvMsg(m)
}

// SendMsg implements grpc.ServerStream. The locator accounts for its answers itself.
func (s receivingStream) SendMsg(m any) error {
	if _, accounted := m.(*answer); accounted || s.receipts.sending == nil {
		return s.ServerStream.SendMsg(m)
	}
	m, err := s.receipts.sending(s.Context(), exchangeOf(s.Context()), m)
	if err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// framedStream is what gRPC's transport has messages read from. gRPC does not promise it: without it a client may
// be silent no longer than a message may take, and TestHalfAMessageInALocatorStream fails.
type framedStream interface {
	ReadMessageHeader(head []byte) error
	Read(bytes int) (mem.BufferSlice, error)
}

// pausingStream is a stream whose client may be silent for as long as it likes, but not within a message. gRPC's
// own RecvMsg does not tell which of the two it is, so the head of a message is read here, and then the rest.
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
