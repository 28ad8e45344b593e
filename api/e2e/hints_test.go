package e2e

import (
	"context"
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"vertebra/api"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/services/pointers"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// hintRig serves requests on a node that has no replica, and observes its remote views.
type hintRig struct {
	clinicalRig
	// If replace is set, hint replaces the operations' own hints.
	replace bool
	hint    *prefetch.Hint
	spans   *tracetest.InMemoryExporter
	// prefetched counts the records that came with views.
	prefetched atomic.Int64
}

func newHintRig(t *testing.T) *hintRig {
	skipToTestDate(t)
	r := &hintRig{spans: tracetest.NewInMemoryExporter()}
	nodes := clustertest.StartCluster(t, 4, func(c *cluster.Config) {
		*c = api.NewNode().ConfigureSearch(*c)
		c.Shards, c.Voters, c.Tracer = 1, 3, sdktrace.NewTracerProvider(sdktrace.WithSyncer(r.spans)).Tracer("test")
	})
	clustertest.Settle(t, nodes[0])
	n := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Table().ShardByID(1).Local() == nil })]
	clustertest.Until(t, "the cluster has its version", func() bool { return n.Writes(versions.Newest) })
	r.spine = spineOn(t, n)
	r.serve(r)
	return r
}

// traced returns a context that is traced and has the rig's hint.
func (r *hintRig) traced(ctx context.Context) context.Context {
	if r.replace {
		ctx = prefetch.With(ctx, r.hint)
	}
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled,
	}))
}

func (r *hintRig) countPrefetched(reader record.Reader) {
	if view, ok := reader.(*cluster.View); ok && view.Of == nil {
		r.prefetched.Add(int64(len(view.Reading.(*requests.RemoteRead).Bundle.Records)))
	}
}

func (r *hintRig) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	view, err := r.Node.View(r.traced(ctx), subject, f)
	r.countPrefetched(view)
	return view, err
}

func (r *hintRig) Update(ctx context.Context, subject record.Subject, request record.RequestID,
	rule base.TxnFunc) (backend.Commit, error) {
	clustertest.Pause(r.t, shard.RefreshInterval) // followers catch up, so that no transaction is retried
	return r.Node.Update(r.traced(ctx), subject, request, func(reader record.Reader) (record.Mutation, error) {
		r.countPrefetched(reader)
		return rule(reader)
	})
}

// reset leaves one patient, with a pointer, a summary and some prescriptions.
func (r *hintRig) reset(t *testing.T, prescriptions int) {
	r.begin(t)
	r.load(details{prescribed, "Twitchett", "Stacey", "female", "1984-03-02", "KT11 2QY"}.plain())
	permission := pointers.Permission{Application: "sandbox", Organisation: "A83008", Types: pointers.KnownTypes()}
	r.change(string(pointers.PermissionKey("sandbox", "A83008").Subject),
		txn.Rule("", func(tx *txn.Tx) error { return pointers.Grant(tx, permission) }))
	clustertest.Pause(t, time.Second)
	r.create("user:clinician", producerPath+"/DocumentReference", ownPointer(prescribed))
	r.create("user:clinician", scr+"/Bundle", summaryOf(prescribed, summaryID))
	for i := range prescriptions {
		r.expect(r.prescribe("user:prescriber", "/$process-message", "order.json", 2+i), 200)
	}
}

// prescribe sends a message about the nth prescription.
func (r *hintRig) prescribe(as, path, file string, n int) *httptest.ResponseRecorder {
	body := strings.ReplaceAll(prescriptionMessage(r.t, file), "E725A8-A83008-E4287S", prescriptionID(n))
	return r.ask(as, "POST", eps+path, body, "Content-Type", "application/fhir+json")
}

// hintedResponse is a response and its cost.
type hintedResponse struct {
	request, body string
	prefetched    int64
	extraReads    int
}

// uuidOrTime matches the parts of a response that differ between runs.
var uuidOrTime = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|T\d\d:\d\d:[\d.]+`)

// sendAll sends the frequent requests.
func (r *hintRig) sendAll() (all []hintedResponse) {
	r.spans.Reset()
	r.prefetched.Store(0)
	add := func(request string, w *httptest.ResponseRecorder) {
		body := uuidOrTime.ReplaceAllString(r.expect(w, 200).Raw, "*")
		resp := hintedResponse{request: request, body: body, prefetched: r.prefetched.Swap(0)}
		for _, span := range r.spans.GetSpans() {
			if span.Name == shard.SpanRPCClient && slices.Contains(span.Attributes, attribute.String("vertebra.call", "read")) {
				resp.extraReads++
			}
		}
		r.spans.Reset()
		all = append(all, resp)
	}
	patient := pds + "/Patient/" + prescribed
	add("patch", r.ask("user:clinician", "PATCH", patient,
		`{"patches":[{"op":"replace","path":"/birthDate","value":"1984-03-03"}]}`,
		"If-Match", `W/"1"`, "Content-Type", "application/json-patch+json"))
	add("read", r.get(patient))
	add("find pointers", r.pointers(prescribed))
	add("find summary", r.get(scr+"/DocumentReference?patient="+identified+prescribed))
	add("get summary", r.get(fmt.Sprint(scr, "/Bundle?composition.identifier=", summaryID,
		"&composition.subject:Patient.identifier=", identified, prescribed)))
	add("order", r.prescribe("user:prescriber", "/$process-message", "order.json", 1))
	add("release", r.prescribe("user:dispenser", "/Task/$release", "release.json", 1))
	return all
}

func TestResponsesDoNotDependOnHints(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newHintRig(t)
		r.reset(t, 1)
		want := r.sendAll()
		for name, hint := range map[string]*prefetch.Hint{
			"no":       nil,
			"an empty": {},
			"a wrong":  {Keys: []record.Key{{Table: record.Pointers}}, Tables: []record.Table{record.Prescriptions}},
		} {
			r.replace, r.hint = true, hint
			r.reset(t, 1)
			for i, got := range r.sendAll() {
				if got.body != want[i].body {
					t.Errorf("%s with %s hint:\n got %s\nwant %s", got.request, name, got.body, want[i].body)
				}
				if hint != nil && got.extraReads == 0 {
					t.Errorf("%s with %s hint needed no further read", got.request, name)
				}
			}
		}
	})
}

// The hint of each frequent operation lists all that it reads, and none of the patient's other prescriptions.
func TestRemoteReadsDoNotGrowWithPrescriptions(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newHintRig(t)
		r.reset(t, 0)
		without := r.sendAll()
		r.reset(t, 10)
		for i, got := range r.sendAll() {
			if got.extraReads > 0 {
				t.Errorf("%s made %d reads that its hint does not list", got.request, got.extraReads)
			}
			if want := without[i].prefetched; got.prefetched != want || want == 0 {
				t.Errorf("%s fetched %d records with prescriptions, and %d without", got.request, got.prefetched, want)
			}
		}
	})
}
