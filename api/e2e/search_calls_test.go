package e2e

import (
	"net/http"
	"slices"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// Whichever of nine nodes receives a search, it calls each of its two neighbours once, and returns one shard's position.
func TestExactSearchOnNineNodesMakesTwoCalls(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		spans := tracetest.NewInMemoryExporter()
		spines := newSpines(t, 9, clustertest.NewCentres(t, 9).Configure, func(c *cluster.Config) {
			c.Shards = 3
			c.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans)).Tracer("test")
		})
		clustertest.Settle(t, spines[0].Node.Node)
		spines[0].load(winifred.plain())
		home := spines[0].Table().ShardOf(record.Subject(winifred.number)).ID
		const search = "/personal-demographics/FHIR/R4/Patient?family=Arkwright&gender=female&birthdate=eq1938-04-09"

		for _, s := range spines {
			clustertest.Until(t, "the cluster has its version", func() bool { return s.Supports(versions.Newest) })
			// Until the node has leases, it also asks the leaders of other data centres.
			s.ask("user:clinician", "GET", search, "")
		}
		clustertest.Pause(t, shard.LeaderTimeout)

		for i, s := range spines {
			id := trace.TraceID{byte(i + 1)}
			parent := trace.NewSpanContext(trace.SpanContextConfig{
				TraceID: id, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled,
			})
			untraced := s.handler
			s.handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				untraced.ServeHTTP(w, req.WithContext(trace.ContextWithSpanContext(req.Context(), parent)))
			})
			resp := s.ask("user:clinician", "GET", search, "")
			s.expect(resp, 200, "total", "1", "entry.0.resource.id", winifred.number)

			var calls []string
			for _, span := range spans.GetSpans() {
				if span.SpanContext.TraceID() != id || span.Name != shard.SpanRPCServer {
					continue
				}
				for _, a := range span.Attributes {
					if a.Key == "vertebra.call" {
						calls = append(calls, a.Value.AsString())
					}
				}
			}
			if !slices.Equal(calls, []string{"search", "search"}) {
				t.Errorf("node %d made the calls %q", i+1, calls)
			}
			position, err := base.ParsePosition(resp.Header().Get("Vertebra-Position"))
			clustertest.NoError(t, err)
			if places := position.Places(); len(places) != 1 || places[0].Shard != home {
				t.Errorf("node %d returned the position %v, want one in shard %d", i+1, places, home)
			}
		}
	})
}
