package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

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
