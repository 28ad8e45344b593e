package e2e

import (
	"context"
	"iter"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"vertebra/api"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/services/pointers"
	"vertebra/api/services/prescriptions"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// historyBackfills names the backfills after which no request reads a patient's history or a whole list.
var historyBackfills = []string{"pointer-labels", prescriptions.VisibleBackfill, people.ConcealedBackfill}

// historyCluster has four nodes and three replicas of each shard. It runs no timers.
type historyCluster struct {
	t     testing.TB
	nodes []*cluster.Node
	// If set, spans has the calls between nodes. The cluster must then run in simulated time.
	spans  *tracetest.InMemoryExporter
	shards int
	// serial makes IDs and dates distinct.
	serial int
}

// newHistoryCluster starts a cluster in simulated time, or in real time for a benchmark.
func newHistoryCluster(t testing.TB, shards int, changes ...func(*cluster.Config)) *historyCluster {
	c := &historyCluster{t: t, shards: shards}
	if clustertest.SimulatedHost(t) != nil {
		skipToTestDate(t)
		c.spans = tracetest.NewInMemoryExporter()
	}
	c.nodes = clustertest.StartCluster(t, 4, append([]func(*cluster.Config){c.configure}, changes...)...)
	return c
}

func (c *historyCluster) configure(config *cluster.Config) {
	*config = api.NewNode().ConfigureSearch(*config)
	config.Shards, config.Voters, config.CacheBytes = c.shards, 3, 64<<20
	config.Backfills, config.Logger = backfills(append(historyBackfills, "quality")...), nil
	if c.spans != nil {
		config.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSyncer(c.spans)).Tracer("test")
	}
}

// awaitBackfills waits until the historyBackfills are visible on every node.
func (c *historyCluster) awaitBackfills() {
	for _, name := range append(historyBackfills, "quality") {
		clustertest.Until(c.t, "the backfill "+name, func() bool {
			done, _ := c.nodes[0].Backfilled(c.t.Context(), name)
			return done
		})
	}
	clustertest.RetryUntilLeader(c.t, func() error { return c.nodes[0].Settle(c.t.Context()) })
}

// rigs returns a rig on a node with a replica of the first shard, and one on a node without.
func (c *historyCluster) rigs() (near, far *historyRig) {
	on := func(replica bool) *historyRig {
		return c.rig(c.nodes[slices.IndexFunc(c.nodes, func(n *cluster.Node) bool {
			return (n.Table().ShardByID(1).Local() != nil) == replica
		})])
	}
	return on(true), on(false)
}

func (c *historyCluster) rig(n *cluster.Node) *historyRig {
	r := &historyRig{cluster: c}
	r.spine = spineOn(c.t, n)
	if c.spans == nil {
		r.serve(r.spine)
	} else {
		r.serve(r)
	}
	return r
}

// readCost is what a request has read outside the control group.
type readCost struct {
	// records and bytes count what the service has read, and what has come with remote views.
	records, bytes int
	// calls counts the further reads from another node.
	calls int
}

// historyRig serves requests on one node, and counts what they read.
type historyRig struct {
	clinicalRig
	cluster *historyCluster

	costMu sync.Mutex
	cost   readCost
}

// takeCost returns the cost since the last call.
func (r *historyRig) takeCost() readCost {
	r.costMu.Lock()
	defer r.costMu.Unlock()
	cost := r.cost
	for _, span := range r.cluster.spans.GetSpans() {
		if span.Name == shard.SpanRPCClient && slices.Contains(span.Attributes, attribute.String("vertebra.call", "read")) {
			cost.calls++
		}
	}
	r.cluster.spans.Reset()
	r.cost = readCost{}
	return cost
}

func (r *historyRig) count(rec record.Record) {
	if rec.Key.Slot() == record.ControlSlot {
		return
	}
	r.costMu.Lock()
	defer r.costMu.Unlock()
	r.cost.records++
	r.cost.bytes += len(rec.Attributes) + len(rec.Body)
}

// counted counts the records that came with a view, and returns a view that counts those that are read.
func (r *historyRig) counted(view *cluster.View) countedView {
	if remote, ok := view.Reading.(*requests.RemoteRead); ok {
		for _, rec := range remote.Bundle.Records {
			r.count(rec)
		}
	}
	return countedView{view, r}
}

func sampled(ctx context.Context) context.Context {
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled,
	}))
}

func (r *historyRig) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	view, err := r.Node.Node.View(sampled(ctx), subject, f)
	if err != nil {
		return nil, err
	}
	return r.counted(view), nil
}

func (r *historyRig) Update(ctx context.Context, subject record.Subject, request record.RequestID,
	rule base.TxnFunc) (backend.Commit, error) {
	clustertest.Pause(r.t, shard.RefreshInterval) // followers catch up, so that no transaction is retried
	return r.Node.Update(sampled(ctx), subject, request, func(reader record.Reader) (record.Mutation, error) {
		return rule(r.counted(reader.(*cluster.View)))
	})
}

// Defer drops the work that follows a response, which would be counted with another request.
func (r *historyRig) Defer(func(context.Context)) {}

type countedView struct {
	*cluster.View
	rig *historyRig
}

func (v countedView) Get(key record.Key) (record.Record, bool, error) {
	rec, found, err := v.View.Get(key)
	if found {
		v.rig.count(rec)
	}
	return rec, found, err
}

func (v countedView) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.each(v.View.Scan(subject, table))
}

func (v countedView) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return v.each(v.View.ScanFrom(subject, table, from))
}

func (v countedView) Select(subject record.Subject, s *record.Selection) iter.Seq2[record.Record, error] {
	return v.each(v.View.Select(subject, s))
}

func (v countedView) History(key record.Key) iter.Seq2[record.Record, error] {
	return v.each(v.View.History(key))
}

func (v countedView) each(all iter.Seq2[record.Record, error]) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for rec, err := range all {
			v.rig.count(rec)
			if !yield(rec, err) {
				return
			}
		}
	}
}

// seed stores the sandbox's mailboxes and systems, and lets two practices use all types of pointers.
func (r *historyRig) seed() {
	seed := service.Seed{Now: r.Now(), Take: func(member string, value any) error {
		if member != "mailboxes" {
			return nil
		}
		return value.(interface{ UnmarshalJSON([]byte) error }).UnmarshalJSON([]byte(`"fixtures"`))
	}}
	update := func(_ context.Context, of record.Subject, fn txn.Func) error {
		r.change(string(of), txn.Rule(of, fn))
		return nil
	}
	for _, seeder := range api.Seeders(r.spine) {
		store, err := seeder(seed)
		if err == nil {
			err = store(r.t.Context(), update)
		}
		if err != nil {
			r.t.Fatal(err)
		}
	}
	for _, practice := range []string{"A83008", "B86016"} {
		permission := pointers.Permission{Application: "sandbox", Organisation: practice, Types: pointers.KnownTypes()}
		r.change(string(pointers.PermissionKey("sandbox", practice).Subject),
			txn.Rule("", func(tx *txn.Tx) error { return pointers.Grant(tx, permission) }))
	}
	clustertest.RetryUntilLeader(r.t, func() error { return r.Settle(r.t.Context()) })
}

// history is the size of a patient's past.
type history struct{ prescriptions, summaries, pointers, versions int }

// historyPatient holds a patient's details, and the IDs of their latest records.
type historyPatient struct {
	details
	etag                       string
	prescription, notification string
	summary, pointer           string
	subscription               string
}

// newPatient stores a patient with a past, none of which the historyRequests return, and with a current summary.
func (r *historyRig) newPatient(d details, past history) *historyPatient {
	p := &historyPatient{details: d, etag: `W/"1"`}
	r.load(d.plain())
	for range past.versions {
		r.expect(r.patchBirthDate(p), 200)
	}
	for range past.summaries + 1 {
		r.expect(r.upload(p), 201)
	}
	for i := range past.pointers {
		practice := []string{"A83008", "B86016"}[i%2]
		body := ownPointer(p.number, "custodian.identifier.value", strconv.Quote(practice))
		r.expect(r.ask("user:clinician:"+practice, "POST", producer, body, "NHSD-End-User-Organisation-ODS", practice), 201)
	}
	for range past.prescriptions {
		r.expect(r.order(p), 200)
		r.expect(r.dispenser(p, "/Task/$release", "release.json"), 200)
		r.expect(r.notify(p), 200)
		r.expect(r.dispenser(p, "/Claim", "claim.json"), 200)
		r.runTimer(p, untilHidden)
	}
	return p
}

// The times after which a prescription's timer has nothing more to do than to purge it, and purges it.
const untilHidden, untilPurged = 330 * 24 * time.Hour, 1000 * 24 * time.Hour

// runTimer runs the timer of the patient's latest prescription once, as if some time had passed.
func (r *historyRig) runTimer(p *historyPatient, after time.Duration) {
	subject := record.Subject(p.number)
	key := record.Key{Subject: subject, Table: record.Prescriptions, Rest: prescriptions.ID(p.prescription).Key()}
	rule := txn.Rule(subject, func(tx *txn.Tx) error { return prescriptions.Due(tx, key, r.Now().Add(after)) })
	update := r.Update
	if r.cluster.spans == nil {
		update = r.spine.Update
	}
	if _, err := update(r.t.Context(), subject, record.RequestID{}, rule); err != nil {
		r.t.Fatal(err)
	}
}

// nextDate returns a new date.
func (r *historyRig) nextDate() string {
	r.cluster.serial++
	return time.Date(1960, 1, r.cluster.serial, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

func (r *historyRig) patchBirthDate(p *historyPatient) *httptest.ResponseRecorder {
	p.birth = r.nextDate()
	w := r.ask("user:clinician", "PATCH", pds+"/Patient/"+p.number,
		`{"patches":[{"op":"replace","path":"/birthDate","value":"`+p.birth+`"}]}`,
		"If-Match", p.etag, "Content-Type", "application/json-patch+json")
	p.etag = w.Header().Get("ETag")
	return w
}

// upload sends a summary that replaces the previous one.
func (r *historyRig) upload(p *historyPatient) *httptest.ResponseRecorder {
	previous := p.summary
	p.summary = strings.ToUpper(uuid.NewString())
	body := summaryOf(p.number, p.summary)
	if previous != "" {
		body = withJSON(body, "entry.0.resource.relatesTo", `[{"code":"replaces","targetIdentifier":{"value":"`+previous+`"}}]`)
	}
	return r.send("user:clinician", "POST", scr+"/Bundle", body)
}

// message returns a message about the patient's latest prescription.
func (r *historyRig) message(p *historyPatient, file string) string {
	now := r.Now().UTC()
	return strings.NewReplacer(
		"2026-11-20T11:00:00Z", now.Format(time.RFC3339), "2026-11-20", now.Format(time.DateOnly),
		"E725A8-A83008-E4287S", p.prescription, prescribed, p.number, "{notification}", p.notification,
		"4d70678c-81e4-4ff4-8c67-17596fd0aa46", uuid.NewString(), // the ID of the status update
	).Replace(prescriptionMessage(r.t, file))
}

func (r *historyRig) postMessage(as, path, body string) *httptest.ResponseRecorder {
	return r.ask(as, "POST", eps+path, body, "Content-Type", "application/fhir+json")
}

func (r *historyRig) prescriber(p *historyPatient, path, file string) *httptest.ResponseRecorder {
	return r.postMessage("user:prescriber", path, r.message(p, file))
}

func (r *historyRig) dispenser(p *historyPatient, path, file string) *httptest.ResponseRecorder {
	return r.postMessage("user:dispenser", path, r.message(p, file))
}

func (r *historyRig) order(p *historyPatient) *httptest.ResponseRecorder {
	r.cluster.serial++
	p.prescription = prescriptionID(r.cluster.serial)
	return r.prescriber(p, "/$process-message", "order.json")
}

func (r *historyRig) notify(p *historyPatient) *httptest.ResponseRecorder {
	p.notification = uuid.NewString()
	id := strconv.Quote(p.notification)
	body := withJSON(handedOver(r.message(p, "dispense.json")), "id", id, "identifier.value", id)
	return r.postMessage("user:dispenser", "/$process-message", body)
}
