package node

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster"
)

// Without --otlp, there is no tracer.
func TestTracingIsOff(t *testing.T) {
	tracer, shutdown, err := Tracing(t.Context(), Settings{}, slog.New(slog.DiscardHandler))
	if tracer != nil || shutdown != nil || err != nil {
		t.Error(tracer, err)
	}
}

// A snapshot transfer is always traced. Other root spans follow the underlying sampler.
func TestSampler(t *testing.T) {
	provider := sdktrace.NewTracerProvider(sdktrace.WithSampler(sampler{sdktrace.NeverSample()}))
	for name, want := range map[string]bool{cluster.SpanSnapshot: true, "demographics/ReadPatient": false} {
		_, span := provider.Tracer("test").Start(t.Context(), name)
		if span.SpanContext().IsSampled() != want {
			t.Errorf("%s: sampled %t", name, !want)
		}
	}
}

func TestStandardVariablesOverrideTheDefaults(t *testing.T) {
	// The default ratio samples the lowest trace ID, and not the highest.
	low, high := trace.TraceID{15: 1}, trace.TraceID(bytes.Repeat([]byte{0xff}, 16))
	for _, c := range []struct {
		sampler, argument, service string
		// want is whether the traces low and high are sampled, and then one whose traceparent asks for it.
		want        [3]bool
		wantService string
	}{
		{"", "", "", [3]bool{true, false, true}, "vertebra"},
		{"always_on", "", "spine", [3]bool{true, true, true}, "spine"},
		{"traceidratio", "0.5", "", [3]bool{true, false, false}, "vertebra"},
		{"Parentbased_Always_Off", "", "", [3]bool{false, false, true}, "vertebra"},
		{"always-on", "", "", [3]bool{true, false, true}, "vertebra"},
	} {
		t.Setenv("OTEL_TRACES_SAMPLER", c.sampler)
		t.Setenv("OTEL_TRACES_SAMPLER_ARG", c.argument)
		t.Setenv("OTEL_SERVICE_NAME", c.service)
		tracer := newTracerProvider(Settings{NodeID: "n1"}, sdktrace.WithIDGenerator(&fixedIDs{low, high})).Tracer("test")
		parent := trace.NewSpanContext(trace.SpanContextConfig{
			TraceID: high, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled, Remote: true,
		})
		var got [3]bool
		for i, ctx := range []context.Context{t.Context(), t.Context(), trace.ContextWithSpanContext(t.Context(), parent)} {
			_, span := tracer.Start(ctx, "demographics/ReadPatient")
			got[i] = span.SpanContext().IsSampled()
			if recorded, ok := span.(sdktrace.ReadOnlySpan); ok {
				if name, _ := recorded.Resource().Set().Value("service.name"); name.AsString() != c.wantService {
					t.Errorf("%q: the service is %q, want %q", c.service, name.AsString(), c.wantService)
				}
			}
		}
		if got != c.want {
			t.Errorf("%q: sampled %v, want %v", c.sampler, got, c.want)
		}
	}
}

// fixedIDs gives new traces its IDs in order.
type fixedIDs []trace.TraceID

func (f *fixedIDs) NewIDs(context.Context) (trace.TraceID, trace.SpanID) {
	id := (*f)[0]
	*f = (*f)[1:]
	return id, trace.SpanID{2}
}

func (*fixedIDs) NewSpanID(context.Context, trace.TraceID) trace.SpanID { return trace.SpanID{2} }

// A failed start stops the span exporter.
func TestANodeThatDoesNotStartEndsItsTracing(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(data, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s := Settings{NodeID: "n1", DataCentre: "leeds", Data: data, OTLP: "127.0.0.1:1", Shards: 1, BootstrapExpect: 1}
	if _, err := Start(t.Context(), s, Deps{Log: slog.New(slog.DiscardHandler), SetWaitReason: func(string) {}}); err == nil || !strings.Contains(err.Error(), data) {
		t.Fatalf("started on a file: %v", err)
	}
	sends := func() bool {
		var goroutines strings.Builder
		if err := pprof.Lookup("goroutine").WriteTo(&goroutines, 1); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(goroutines.String(), "atchSpanProcessor")
	}
	for deadline := time.Now().Add(10 * time.Second); sends(); runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("spans are still sent")
		}
	}
}
