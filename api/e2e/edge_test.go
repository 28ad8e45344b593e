package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/api/server/quota"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// rig is an edge over an in-memory cluster.
type rig struct {
	cluster *apitest.Cluster
	edge    *api.Edge
	tokens  personas
	metrics *prometheus.Registry
	log     *lines
	// coreWait is the scheduling latency reported to the edge.
	coreWait atomic.Int64
}

func newRig(t testing.TB, limits edge.Limits) *rig { return newTracedRig(t, limits, nil) }

func newTracedRig(t testing.TB, limits edge.Limits, tracer trace.Tracer) *rig {
	return newAuditedRig(t, limits, tracer, nil)
}

func newAuditedRig(t testing.TB, limits edge.Limits, tracer trace.Tracer, written edge.AuditLog) *rig {
	t.Helper()
	r := &rig{
		cluster: &apitest.Cluster{Time: testDate()},
		tokens:  personas{}, metrics: prometheus.NewRegistry(), log: &lines{},
	}
	source := &counter{}
	var drawn atomic.Int64
	r.edge = newEdge(t, api.Config{
		Cluster: r.cluster, Access: access.Sandbox{Tokens: r.tokens}, Random: source, Limits: limits, Metrics: r.metrics, Log: r.log.logger(),
		Domains: []string{"dars-0001"},
		Quotas:  quota.NewLedger(func() time.Time { return r.cluster.Time }),
		Tracer:  tracer, Audit: written, CoreWait: func() time.Duration { return time.Duration(r.coreWait.Load()) },
		Numbers: func() (fhir.Number, error) {
			for {
				if n, ok := fhir.NumberFor(fmt.Sprint(999_000_000 + drawn.Add(1))); ok {
					return n, nil
				}
			}
		},
	})
	return r
}

// handler returns the edge's handler, including its web pages.
func (r *rig) handler(t testing.TB) http.Handler {
	t.Helper()
	services := handlerOf(t, r.edge)
	return api.Pages(services, func() error { return nil }, time.Now)
}

// serve starts a server on loopback.
func (r *rig) serve(t testing.TB) *httptest.Server {
	t.Helper()
	server := httptest.NewUnstartedServer(nil)
	server.Config = r.edge.Server(r.handler(t))
	server.Start()
	t.Cleanup(server.Close)
	return server
}

// load puts the people of a file, one per line, into the cluster.
func (r *rig) load(t testing.TB, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	r.put(t, strings.Split(strings.TrimSpace(string(text)), "\n")...)
}

// put puts people into the cluster.
func (r *rig) put(t testing.TB, people ...string) {
	t.Helper()
	for _, person := range people {
		seed, err := demographics.ParseSeed([]byte(person))
		if err != nil {
			t.Fatal(err, err.(*fhir.Issue).Diagnostics)
		}
		_, err = r.cluster.Update(context.Background(), seed.Subject(), record.RequestID{}, txn.Rule(seed.Subject(), seed.Put))
		if err != nil {
			t.Fatal(err)
		}
	}
}

// counted returns the request counter for an operation and a status.
func (r *rig) counted(t testing.TB, operation, status string) float64 {
	t.Helper()
	families, err := r.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			labels := map[string]string{}
			for _, label := range m.GetLabel() {
				labels[label.GetName()] = label.GetValue()
			}
			if family.GetName() == "vertebra_api_requests_total" && labels["operation"] == operation && labels["status"] == status {
				return m.GetCounter().GetValue()
			}
		}
	}
	return 0
}

// counter is a deterministic source of bytes that advances with every read.
type counter struct {
	mu sync.Mutex
	n  byte
}

func (c *counter) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range b {
		c.n++
		b[i] = c.n
	}
	return len(b), nil
}

// personas is an access.Tokens that accepts each persona's name as its token.
type personas map[string]access.Caller

func (personas) PutToken(context.Context, string, access.Caller) error { return nil }

func (k personas) Token(_ context.Context, id string) (access.Caller, bool, error) {
	for _, persona := range []string{"application-restricted", "privileged-application-restricted", "patient-access", "app:mns"} {
		if access.TokenID(persona) == id {
			c, ok := access.PersonaCaller(persona)
			return c, ok, nil
		}
	}
	c, ok := k[id]
	return c, ok, nil
}
