package edge

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// tracing makes a span of each call, within the trace that the client's traceparent
// names (W3C Trace Context). Without a tracer it makes none and allocates nothing.
//
// A span has the operation's name and how it ended, and nothing of the request: a
// path, a query and a header may name a person.
type tracing struct{ tracer trace.Tracer }

// start begins the span of a call and returns the context that carries it on into
// the cluster; a nil span when nothing is traced.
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

// end ends a span with what the exchange ended with.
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

// traceHeaders are an exchange's headers as propagation reads them.
type traceHeaders struct{ exchange *Exchange }

// Get implements propagation.TextMapCarrier.
func (h traceHeaders) Get(name string) string { return h.exchange.header(name) }

// Set implements propagation.TextMapCarrier. Nothing is sent back.
func (traceHeaders) Set(string, string) {}

// Keys implements propagation.TextMapCarrier. Names are asked for, never listed.
func (traceHeaders) Keys() []string { return nil }
