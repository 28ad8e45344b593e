package transport

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"go.opentelemetry.io/otel/trace"
)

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
