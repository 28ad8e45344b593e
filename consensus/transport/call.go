package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"
)

// callResult is the response to a call, or its error.
type callResult struct {
	body []byte
	err  error
}

// Call invokes a peer's Config.OnCall and returns its response. The meaning of kind is up to the caller. Bodies are
// limited to Limits.CallBytes, and small ones overtake log entries. The context's deadline, or Timing.Append if it has
// none, is propagated to the peer, as are its cancellation and a sampled trace span.
func (n *Node) Call(ctx context.Context, to raft.ServerID, kind byte, body []byte) ([]byte, error) {
	return n.CallWithFailover(ctx, to, kind, body, nil)
}

// CallWithFailover is like Call but abandons a hung peer if the caller has an alternative. Once the peer has been silent for
// Timing.Failover, elsewhere is polled every Timing.Ping, and the call fails with [ErrPeerLost] when it returns true. The
// function runs under a lock and must not block. It may be nil.
func (n *Node) CallWithFailover(ctx context.Context, to raft.ServerID, kind byte, body []byte, elsewhere func() bool) ([]byte, error) {
	if len(body) > n.config.Limits.CallBytes {
		return nil, fmt.Errorf("%w: call of %d bytes", ErrTooLarge, len(body))
	}
	p, err := n.peer(to)
	if err != nil {
		return nil, err
	}
	s, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	if span := trace.SpanContextFromContext(ctx); span.IsSampled() {
		return s.call(ctx, kindTracedCall, appendSpan(nil, span), kind, body, elsewhere)
	}
	return s.call(ctx, kindCall, nil, kind, body, elsewhere)
}

// call sends a call frame, prefixed by span if it is not nil, and waits for the response.
func (s *session) call(ctx context.Context, as kind, span []byte, kind byte, body []byte, elsewhere func() bool) ([]byte, error) {
	timeout := s.node.config.Timing.Append
	if deadline, ok := ctx.Deadline(); ok {
		timeout = time.Until(deadline)
	}
	result := make(chan callResult, 1)
	id, err := s.request(urgent, as, 0, timeout,
		func(b []byte) []byte { // span | kind, 1 byte | milliseconds left | the caller's bytes
			b = binary.AppendUvarint(append(append(b, span...), kind), uint64(max(timeout.Milliseconds(), 1)))
			return append(b, body...)
		},
		func(f frame, err error) {
			err = f.checkResponse(kindCallResponse, err)
			result <- callResult{append([]byte(nil), f.body...), err}
		})
	if err != nil {
		return nil, err
	}
	if elsewhere != nil {
		s.calls.release(id, elsewhere)
	}
	select {
	case r := <-result:
		if r.err != nil {
			return nil, r.err
		}
		return r.body, nil
	case <-ctx.Done():
		_, pending := s.calls.remove(id)
		if pending && errors.Is(ctx.Err(), context.Canceled) {
			s.reply(urgent, kindCancel, 0, id, func(b []byte) []byte { return b })
		}
		return nil, ctx.Err()
	}
}

// A span is encoded as in W3C Trace Context: trace ID (16 bytes), span ID (8) and flags (1).
const spanSize = 16 + 8 + 1

func appendSpan(buf []byte, span trace.SpanContext) []byte {
	id, parent := span.TraceID(), span.SpanID()
	return append(append(append(buf, id[:]...), parent[:]...), byte(span.TraceFlags()))
}

func cutSpan(data []byte) (span trace.SpanContext, rest []byte, err error) {
	if len(data) < spanSize {
		return span, nil, fmt.Errorf("%w: span", ErrCorrupt)
	}
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(data[:16]), SpanID: trace.SpanID(data[16:24]),
		TraceFlags: trace.TraceFlags(data[24]), Remote: true,
	}), data[spanSize:], nil
}

func decodeCall(data []byte) (kind byte, timeout time.Duration, payload []byte, err error) {
	b := body{rest: data}
	kind = b.byte()
	ms := min(b.uint(), uint64(24*time.Hour/time.Millisecond))
	return kind, time.Duration(ms) * time.Millisecond, b.rest, b.err
}

func (s *session) receiveCall(f frame) error {
	ctx, data := s.ctx, f.body
	if f.kind == kindTracedCall {
		span, rest, err := cutSpan(data)
		if err != nil {
			return err
		}
		ctx, data = trace.ContextWithRemoteSpanContext(ctx, span), rest
	}
	kind, timeout, payload, err := decodeCall(data)
	if err != nil {
		return err
	}
	if s.node.config.OnCall == nil {
		s.reject(0, f.id, rejectedUnsupported, "")
		return nil
	}
	queued := s.node.config.QueuesCalls != nil && s.node.config.QueuesCalls(kind)
	if s.serving[kind].Add(1) > int32(s.node.config.Limits.Calls) && !queued {
		s.serving[kind].Add(-1)
		s.reject(0, f.id, rejectedBusy, "")
		return nil
	}
	id, payload := f.id, append([]byte(nil), payload...)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	s.served.add(id, cancel)
	s.runOnWorker(func() {
		defer s.serving[kind].Add(-1)
		defer s.served.cancel(id)
		resp, err := s.node.config.OnCall(ctx, s.link.peer, kind, payload)
		switch {
		case err != nil:
			s.reject(0, id, rejectedFailed, err.Error())
		case len(resp) > s.node.config.Limits.CallBytes:
			s.reject(0, id, rejectedFailed, ErrTooLarge.Error())
		default:
			s.reply(urgent, kindCallResponse, 0, id, func(b []byte) []byte { return append(b, resp...) })
		}
	})
	return nil
}

// servedCalls holds the functions that cancel the calls which a session is handling.
type servedCalls struct {
	mu   sync.Mutex
	byID map[uint64]context.CancelFunc
}

func (c *servedCalls) add(id uint64, cancel context.CancelFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = map[uint64]context.CancelFunc{}
	}
	c.byID[id] = cancel
}

// cancel ends a call's context and forgets the call. It ignores a call that has ended.
func (c *servedCalls) cancel(id uint64) {
	c.mu.Lock()
	cancel := c.byID[id]
	delete(c.byID, id)
	c.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// maxIdleWorkers is the maximum number of idle worker goroutines per session.
const maxIdleWorkers = 64

// runOnWorker runs call on an idle worker, or starts a new one. Handlers have deep stacks, so reusing goroutines avoids
// growing a stack for each call.
func (s *session) runOnWorker(call func()) {
	select {
	case s.handed <- call:
		return
	default:
	}
	s.node.run(func() {
		for {
			call()
			select {
			case s.idle <- struct{}{}:
			default:
				return
			}
			select {
			case call = <-s.handed:
				<-s.idle
			case <-s.done:
				return
			}
		}
	})
}
