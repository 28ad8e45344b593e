package edge

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// tracing creates a span for each request, within the client's trace (W3C Trace Context). Without a tracer it allocates
// nothing.
//
// A span holds only the operation's name, result, request ID and waits, because paths, queries and other headers may
// identify a patient.
type tracing struct{ tracer trace.Tracer }

// start starts a span and returns a context that carries it. The span is nil if tracing is disabled.
func (t tracing) start(ctx context.Context, op operation) (context.Context, trace.Span) {
	if t.tracer == nil {
		return ctx, nil
	}
	kind := trace.SpanKindInternal // one of a batch's operations
	if !trace.SpanContextFromContext(ctx).IsValid() {
		kind = trace.SpanKindServer
		ctx = propagation.TraceContext{}.Extract(ctx, traceHeaders{exchangeOf(ctx)})
	}
	return t.tracer.Start(ctx, op.service+"/"+op.name, trace.WithSpanKind(kind))
}

// end records the request's result and ends the span.
func (t tracing) end(span trace.Span, x *Exchange) {
	if span == nil {
		return
	}
	defer span.End()
	span.SetAttributes(attribute.Int("http.response.status_code", x.httpStatus()))
	if x.failed == nil {
		return
	}
	span.SetAttributes(attribute.String("error.type", x.failed.Name))
	if x.failed.MessageID != "" {
		span.SetAttributes(attribute.String("vertebra.message_id", x.failed.MessageID))
	}
	if x.failed.Status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, x.failed.Name)
	}
}

// traceHeaders adapts an Exchange to propagation.TextMapCarrier.
type traceHeaders struct{ exchange *Exchange }

// Get implements propagation.TextMapCarrier.
func (h traceHeaders) Get(name string) string { return h.exchange.header(name) }

// Set implements propagation.TextMapCarrier. Nothing is sent back.
func (traceHeaders) Set(string, string) {}

// Keys implements propagation.TextMapCarrier. The propagator does not use it.
func (traceHeaders) Keys() []string { return nil }
