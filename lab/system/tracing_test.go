package system

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"go.opentelemetry.io/otel/trace"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"

	"vertebra/cmd/vertebra/node"
)

// spanCollector is a trace collector that stores the spans it receives.
type spanCollector struct {
	collector.UnimplementedTraceServiceServer
	mu       sync.Mutex
	requests []*collector.ExportTraceServiceRequest
}

// startCollector returns a collector and its address.
func startCollector(t *testing.T) (*spanCollector, string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, c := grpc.NewServer(), &spanCollector{}
	collector.RegisterTraceServiceServer(server, c)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return c, listener.Addr().String()
}

func (c *spanCollector) Export(_ context.Context, r *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, r)
	return &collector.ExportTraceServiceResponse{}, nil
}

// names returns the span names, each prefixed with its node.
func (c *spanCollector) names() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, request := range c.requests {
		for _, resource := range request.GetResourceSpans() {
			node := ""
			for _, a := range resource.GetResource().GetAttributes() {
				if a.GetKey() == "service.instance.id" {
					node = a.GetValue().GetStringValue()
				}
			}
			for _, scope := range resource.GetScopeSpans() {
				for _, span := range scope.GetSpans() {
					names = append(names, node+" "+span.GetName())
				}
			}
		}
	}
	return names
}

// String returns all received data as text.
func (c *spanCollector) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var text strings.Builder
	for _, request := range c.requests {
		text.WriteString(prototext.Format(request))
	}
	return text.String()
}

// A sampled trace reaches the collector before shutdown, and an unsampled one does not.
func TestTracing(t *testing.T) {
	spans, address := startCollector(t)
	tracer, shutdown, err := node.Tracing(t.Context(), node.Settings{OTLP: address, NodeID: "n1"}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for name, flags := range map[string]trace.TraceFlags{"wanted": trace.FlagsSampled, "unwanted": 0} {
		parent := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: flags, Remote: true})
		_, span := tracer.Start(trace.ContextWithSpanContext(t.Context(), parent), name)
		span.End()
	}
	if err := shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(spans.names(), ","); got != "n1 wanted" {
		t.Errorf("collected %q", got)
	}
}
