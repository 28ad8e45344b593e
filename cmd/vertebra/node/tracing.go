package node

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"vertebra/api/server/release"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/cli"
)

// tracedShare is the default sampling rate for requests without a traceparent header. Tracing every request would cost
// more than serving it.
const tracedShare = 0.01

// warnOfSpansEvery rate-limits the warning about dropped spans. Every batch fails while the collector is unreachable.
const warnOfSpansEvery = 10 * time.Minute

// pingAfter is the shortest interval between pings that gRPC allows.
const pingAfter = 10 * time.Second

// Tracing returns a tracer that exports to the --otlp collector, and a function that flushes and stops it. Both are nil
// without --otlp. If the collector is slow or unreachable, spans are dropped and requests are not delayed.
func Tracing(ctx context.Context, s Settings, log *slog.Logger) (trace.Tracer, func(context.Context) error, error) {
	if s.OTLP == "" {
		return nil, nil, nil
	}
	options := []otlptracegrpc.Option{
		otlptracegrpc.WithEndpoint(s.OTLP),
		// Pings replace a connection that a firewall has forgotten.
		otlptracegrpc.WithDialOption(grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingAfter})),
	}
	if cli.IsLoopback(s.OTLP) {
		options = append(options, otlptracegrpc.WithInsecure()) // other hosts use TLS with the system roots
	}
	exporter, err := otlptracegrpc.New(ctx, options...)
	if err != nil {
		return nil, nil, &cli.SettingError{Name: "otlp", Reason: err.Error()}
	}
	// OpenTelemetry reports problems, such as dropped spans, only through these process-wide hooks.
	otel.SetLogger(logr.FromSlogHandler(log.Handler()))
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Warn("an OTEL_ environment variable is invalid, and is ignored", "error", err)
	}))
	provider := newTracerProvider(s, sdktrace.WithBatcher(exporter))
	var warned atomic.Int64
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		now, last := time.Now().UnixNano(), warned.Load()
		if now-last >= int64(warnOfSpansEvery) && warned.CompareAndSwap(last, now) {
			log.Warn("cannot export trace spans; check the --otlp collector", "host", s.OTLP, "error", err)
		}
	}))
	return provider.Tracer("vertebra"), provider.Shutdown, nil
}

// newTracerProvider returns a provider with the node's defaults, over which OpenTelemetry's environment variables take
// precedence.
func newTracerProvider(s Settings, export sdktrace.TracerProviderOption) *sdktrace.TracerProvider {
	defaults := resource.NewSchemaless(
		attribute.String("service.name", "vertebra"), attribute.String("service.instance.id", s.NodeID),
		attribute.String("service.version", release.Current().Short()),
		attribute.String("vertebra.data_centre", s.DataCentre))
	described, _ := resource.Merge(defaults, resource.Environment()) // fails only if both have a schema
	options := []sdktrace.TracerProviderOption{export, sdktrace.WithResource(described)}
	if !isStandardSampler(os.Getenv("OTEL_TRACES_SAMPLER")) {
		roots := sampler{sdktrace.TraceIDRatioBased(tracedShare)}
		options = append(options, sdktrace.WithSampler(sdktrace.ParentBased(roots)))
	}
	return sdktrace.NewTracerProvider(options...)
}

// isStandardSampler reports whether the SDK has a sampler of that name. For any other, it would trace every request.
func isStandardSampler(name string) bool {
	switch strings.TrimPrefix(strings.ToLower(strings.TrimSpace(name)), "parentbased_") {
	case "always_on", "always_off", "traceidratio":
		return true
	}
	return false
}

// sampler samples root spans. It keeps every snapshot transfer and delegates the rest.
type sampler struct{ sdktrace.Sampler }

// ShouldSample implements sdktrace.Sampler.
func (s sampler) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	if p.Name == cluster.SpanSnapshot {
		return sdktrace.AlwaysSample().ShouldSample(p)
	}
	return s.Sampler.ShouldSample(p)
}
