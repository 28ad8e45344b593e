package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"go.opentelemetry.io/otel/trace"
)

// older simulates a peer without traced calls, by rewriting their kind to an unknown number.
type older struct {
	net.Conn
	traced *int // count of traced calls
}

// Write implements net.Conn. The writer of a session writes whole frames.
func (o older) Write(b []byte) (int, error) {
	b = append([]byte(nil), b...)
	if string(b[:len(magic)]) != magic {
		for rest := b; len(rest) > 0; rest = rest[lengthSize+int(binary.LittleEndian.Uint32(rest)):] {
			if kind(rest[lengthSize]) == kindTracedCall {
				rest[lengthSize] = 0xff
				*o.traced++
			}
		}
	}
	return o.Conn.Write(b)
}

func sampledSpan() trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1, 15: 2}, SpanID: trace.SpanID{3, 7: 4}, TraceFlags: trace.FlagsSampled,
	})
}

// The peer handles a call within the caller's span only if that span is sampled.
func TestACallCarriesItsSpan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, served := newMemoryNetwork(), make(chan trace.SpanContext, 1)
		a := echo(t, net, "a", nil)
		echo(t, net, "b", func(c *Config) {
			c.OnCall = func(ctx context.Context, _ Peer, kind byte, body []byte) ([]byte, error) {
				served <- trace.SpanContextFromContext(ctx)
				return append([]byte{kind}, body...), nil
			}
		})
		sampled := sampledSpan()
		for _, span := range []trace.SpanContext{{}, sampled, sampled.WithTraceFlags(0)} {
			got, err := a.Call(trace.ContextWithSpanContext(t.Context(), span), "b@1", 9, []byte("hello"))
			if err != nil || string(got) != "\x09hello" {
				t.Errorf("answered %q, %v", got, err)
			}
			want := trace.SpanContext{}
			if span.IsSampled() {
				want = span.WithRemote(true)
			}
			if within := <-served; !within.Equal(want) {
				t.Errorf("served within %v, called within %v", within, span)
			}
		}
	})
}

// When an older release rejects a traced call, it is retried without the span, and later calls omit the span from the
// start.
func TestAnOlderBuildIsCalledWithoutASpan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lattice, traced, served := newMemoryNetwork(), 0, 0
		a := echo(t, lattice, "a", func(c *Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := dial(ctx, address)
				if err != nil {
					return nil, err
				}
				return older{conn, &traced}, nil
			}
		})
		echo(t, lattice, "b", func(c *Config) {
			c.OnCall = func(context.Context, Peer, byte, []byte) ([]byte, error) {
				served++
				return nil, nil
			}
		})
		ctx := trace.ContextWithSpanContext(t.Context(), sampledSpan())
		for range 3 {
			if _, err := a.Call(ctx, "b@1", 1, nil); err != nil {
				t.Error(err)
			}
		}
		if traced != 1 || served != 3 {
			t.Errorf("%d traced calls, %d served", traced, served)
		}
	})
}

func TestAShortSpanIsCorrupt(t *testing.T) {
	whole := appendSpan(nil, sampledSpan())
	if span, rest, err := cutSpan(append(whole, 'x')); err != nil || string(rest) != "x" || !span.Equal(sampledSpan().WithRemote(true)) {
		t.Error(span, rest, err)
	}
	if _, _, err := cutSpan(whole[:spanSize-1]); err == nil {
		t.Error("taken")
	}
}

// Writes that are blocked on a slow disk must not starve other kinds of call.
func TestCallsOfOneKindLeaveRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, hold := newMemoryNetwork(), make(chan struct{})
		a := echo(t, net, "a", nil)
		echo(t, net, "b", func(c *Config) {
			c.Limits.Calls = 2
			c.OnCall = func(_ context.Context, _ Peer, kind byte, body []byte) ([]byte, error) {
				if kind == 1 {
					<-hold
				}
				return body, nil
			}
		})
		var waiting sync.WaitGroup
		for range 2 {
			waiting.Go(func() {
				if _, err := a.Call(t.Context(), "b@1", 1, nil); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if _, err := a.Call(t.Context(), "b@1", 1, nil); !errors.Is(err, ErrPeerBusy) {
			t.Errorf("a third: %v", err)
		}
		if _, err := a.Call(t.Context(), "b@1", 2, nil); err != nil {
			t.Errorf("of another kind: %v", err)
		}
		close(hold)
		waiting.Wait()
	})
}
