package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/cluster/base"
)

const (
	clientTrace  = "4bf92f3577b34da6a3ce929d0e0e4736"
	clientSpan   = "00f067aa0ba902b7"
	clientParent = "00-" + clientTrace + "-" + clientSpan + "-01"
)

// traced returns a rig that records spans.
func traced(t *testing.T) (*rig, *tracetest.SpanRecorder) {
	t.Helper()
	recorder := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
	r := newTracedRig(t, edge.Limits{}, provider.Tracer("vertebra/api"))
	r.load(t, "testdata/people.ndjson")
	return r, recorder
}

// formatSpan formats a span for comparison, without the attributes that vary.
func formatSpan(s sdktrace.ReadOnlySpan) string {
	text := fmt.Sprintf("%s %s %s", s.SpanKind(), s.Name(), s.Status().Code)
	for _, a := range s.Attributes() {
		if a.Key == "vertebra.request_id" || strings.HasPrefix(string(a.Key), "vertebra.wait.") {
			continue
		}
		text += fmt.Sprintf(" %s=%s", a.Key, a.Value.String())
	}
	return text
}

// Each request adds a span to the client's trace, with its outcome but none of its content.
func TestSpans(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		method, path, body, parent string
		fails                      error
		want                       string
	}{
		{"GET", "/Patient/9000000009", "", clientParent, nil, "server demographics/ReadPatient Unset http.response.status_code=200"},
		{"GET", "/Patient?family=Smith&birthdate=2010-10-22", "", clientParent, nil, "server demographics/SearchPatients Unset http.response.status_code=200"},
		{"POST", "/Patient", newcomer, clientParent, nil, "server demographics/CreatePatient Unset http.response.status_code=201"},
		{"GET", "/Patient/9000000000", "", clientParent, nil, "server demographics/ReadPatient Unset http.response.status_code=400 error.type=fhir.Issue"},
		{"GET", "/Smith/9000000009", "", clientParent, nil, "server edge/refused Unset http.response.status_code=400 error.type=api.UnsupportedPathError"},
		{"GET", "/Patient/9000000009", "", clientParent, base.ErrUnavailable, "server demographics/ReadPatient Error http.response.status_code=503 error.type=cluster.ErrUnavailable"},
		{"GET", "/Patient/9000000009", "", clientParent, fmt.Errorf("Smith 9000000009"), "server demographics/ReadPatient Error http.response.status_code=500 error.type=unknown vertebra.message_id="},
		{"GET", "/Patient/9000000009", "", "", nil, "server demographics/ReadPatient Unset http.response.status_code=200"},
		{"GET", "/Patient/9000000009", "", "00-Smith-9000000009-01", nil, "server demographics/ReadPatient Unset http.response.status_code=200"},
	} {
		r, recorder := traced(t)
		var within trace.SpanContext
		r.cluster.Before = func(ctx context.Context, _ string) error {
			within = trace.SpanContextFromContext(ctx)
			return c.fails
		}
		if _, header, _ := ask(t, r.serve(t).URL, c.method, c.path, c.body, "Traceparent", c.parent); header.Get("Traceparent") != "" {
			t.Error("a trace was sent back")
		}
		spans := recorder.Ended()
		if len(spans) != 1 {
			t.Fatalf("%s %s: %d spans", c.method, c.path, len(spans))
		}
		span := spans[0]
		if got := formatSpan(span); !strings.HasPrefix(got, c.want) || strings.Contains(c.want, "message_id") != strings.Contains(got, "message_id") {
			t.Errorf("%s\nwant %s", got, c.want)
		}
		if all := fmt.Sprintf("%+v", tracetest.SpanStubFromReadOnlySpan(span)); strings.Contains(all, "9000000") || strings.Contains(all, "Smith") || strings.Contains(all, "Newcomer") {
			t.Errorf("a person is in the span: %s", all)
		}
		joined := span.SpanContext().TraceID().String() == clientTrace && span.Parent().SpanID().String() == clientSpan
		if joined != (c.parent == clientParent) || !span.SpanContext().IsValid() {
			t.Errorf("%q: trace %s", c.parent, span.SpanContext().TraceID())
		}
		if within.IsValid() && within.SpanID() != span.SpanContext().SpanID() {
			t.Error("the cluster is called outside of the span")
		}
		if reached := strings.HasPrefix(c.path, "/Patient/9000000009"); reached && !within.IsValid() {
			t.Error("the cluster is called without a span")
		}
	}
}

// Each gRPC call and each batch is a span in the client's trace. A batch's operations are its child spans.
func TestSpansOverGRPC(t *testing.T) {
	t.Parallel()
	r, recorder := traced(t)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", clientParent, "x-request-id", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
	connection := r.dial(t)
	if _, err := vertebrav1.NewDemographicsClient(connection).ReadPatient(ctx, &vertebrav1.ReadPatientRequest{NhsNumber: "9000000009"}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"60e0b220-8136-4ca5-ae46-1d97ef59d068", "vertebra.wait.unaccounted_ms"} {
		if got := fmt.Sprint(recorder.Ended()[0].Attributes()); !strings.Contains(got, want) {
			t.Errorf("the span lacks %s: %s", want, got)
		}
	}
	locator := vertebrav1.NewLocatorClient(connection)
	selection := &vertebrav1.Selection{NhsNumber: "9000000009"}
	if _, err := locator.Get(ctx, &vertebrav1.GetRequest{Selection: selection}); err != nil {
		t.Fatal(err)
	}
	if _, err := locator.GetMany(ctx, &vertebrav1.GetManyRequest{Selections: []*vertebrav1.Selection{selection}}); err != nil {
		t.Fatal(err)
	}
	stream, err := locator.Stream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{get("9000000009")}}); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	names := map[string]string{}
	spans := recorder.Ended()
	for _, s := range spans {
		names[s.SpanContext().SpanID().String()] = s.Name()
	}
	var got []string
	for _, s := range spans {
		parent := names[s.Parent().SpanID().String()]
		if s.Parent().SpanID().String() == clientSpan {
			parent = "the client"
		}
		got = append(got, fmt.Sprintf("%s %s in %s", s.SpanKind(), s.Name(), parent))
		if s.SpanContext().TraceID().String() != clientTrace {
			t.Error("another trace:", s.Name())
		}
	}
	want := []string{"server demographics/ReadPatient in the client", "server locator/Get in the client",
		"server locator/Identify in the client",
		"internal locator/Get in locator/GetMany", "server locator/GetMany in the client",
		"server locator/Identify in the client",
		"internal locator/Get in locator/Stream", "server locator/Stream in the client"}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("spans:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Without a tracer, the traceparent header is ignored.
func TestSpansAreOff(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	var once sync.Once
	r.cluster.Before = func(ctx context.Context, _ string) error {
		once.Do(func() {
			if trace.SpanContextFromContext(ctx).IsValid() {
				t.Error("a span without a tracer")
			}
		})
		return nil
	}
	if status, _, _ := ask(t, r.serve(t).URL, http.MethodGet, "/Patient/9000000009", "", "Traceparent", clientParent); status != 200 {
		t.Error(status)
	}
}
