package edge

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/metadata"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/cluster/admission"
	"vertebra/cluster/shard/readtrace"
	"vertebra/cluster/slowlog"
)

// pausingAudit is an audit log whose appends call a function.
type pausingAudit func()

func (pausingAudit) Ready() error { return nil }

func (pause pausingAudit) Append(...audit.Entry) error {
	pause()
	return nil
}

// newTimedEdge returns an edge whose farthest node is 70 ms away.
func newTimedEdge(t *testing.T, log AuditLog) *Edge {
	slow := slowlog.New("n1", func() time.Duration { return 70 * time.Millisecond })
	e := New(Config{
		Cluster: &apitest.Cluster{Time: time.Now()}, Access: access.Sandbox{}, Random: rand.Reader, Audit: log,
		SlowLog: slow,
	})
	go slow.Run(t.Context(), e.log)
	return e
}

// slowSummary returns the IDs and waits in an edge's slow log.
func slowSummary(e *Edge) (text string) {
	for _, r := range e.waits.slow.Find(slowlog.Query{}).Requests {
		text += r.ID + " " + r.Summary()
	}
	return strings.TrimSpace(text)
}

func TestWhichRequestsAreSlow(t *testing.T) {
	const id = "60e0b220-8136-4ca5-ae46-1d97ef59d068"
	for _, c := range []struct {
		id, kind, band string
		cause          readtrace.Cause
		ms             time.Duration
		want           string
	}{
		{id, "read", "25", readtrace.Conflict, 97, ""},
		{strings.ToUpper(id), "read", "100", readtrace.Conflict, 98, id + " conflict 98 ms, audit_log 2.0 ms"},
		{"9000000009", "read", "100", readtrace.Confirmation, 140, "confirmation 140 ms, audit_log 2.0 ms"},
		{id, "write", "100", readtrace.Replication, 140, ""},
		{id, "write", "100", readtrace.Replication, 300, id + " replication 300 ms, audit_log 2.0 ms"},
	} {
		sent := http.Header{}
		for _, over := range []carrier{
			httpCarrier{http.Header{headerRequestID: {c.id}}, sent},
			metadataCarrier{t.Context(), metadata.Pairs(headerRequestID, c.id)},
		} {
			synctest.Test(t, func(t *testing.T) {
				e := newTimedEdge(t, pausingAudit(func() { time.Sleep(2 * time.Millisecond) }))
				op := operation{"service", "Operation", map[string]effect{"write": writes}[c.kind]}
				failure := e.guard(t.Context(), &Exchange{carrier: over}, op, func(ctx context.Context) error {
					defer readtrace.Begin(ctx, c.cause).End()
					time.Sleep(c.ms * time.Millisecond)
					return nil
				})
				if got := slowSummary(e); got != c.want || failure != nil || len(sent) > 0 {
					t.Errorf("%+v: got %q, %v and the headers %v", c, got, failure, sent)
				}
				registry := prometheus.NewRegistry()
				registry.MustRegister(e.waits.seconds.WithLabelValues(c.kind, c.band, c.cause.String()))
				counted, _ := registry.Gather()
				if got := counted[0].GetMetric()[0].GetCounter().GetValue(); got != (c.ms * time.Millisecond).Seconds() {
					t.Errorf("%+v: the metric is %v", c, got)
				}
			})
		}
	}
}

func TestWaitForAdmissionIsTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newTimedEdge(t, nil)
		e.writes.single = admission.New(admission.Config{
			Places: func() int { return 1 }, Size: 1, Stall: time.Hour, CoreWait: func() time.Duration { return 0 },
		})
		place, err := e.writes.single.Enter(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(300*time.Millisecond, place.Leave)
		x := &Exchange{carrier: noHeaders{}}
		failure := e.guard(t.Context(), x, operation{effect: writes}, func(ctx context.Context) error {
			in, err := e.enter(ctx, classWrite, x)
			in.leave()
			return err
		})
		if got := slowSummary(e); got != "admission 300 ms" || failure != nil {
			t.Errorf("got %q, %v", got, failure)
		}
	})
}

func TestLongDownloadIsNotSlow(t *testing.T) {
	for streams, want := range map[bool]string{true: "", false: "unaccounted 1000 ms"} {
		synctest.Test(t, func(t *testing.T) {
			e := newTimedEdge(t, nil)
			route := service.Route{Path: "file", Methods: []string{http.MethodGet}, Streams: streams}
			route.Admit = func(context.Context, service.HTTPCall) (access.Caller, func(context.Context) error, error) {
				return access.Caller{}, func(context.Context) error {
					time.Sleep(time.Second)
					return nil
				}, nil
			}
			server := &routeServer{serviceHost: &serviceHost{edge: e}, routes: []service.Route{route}}
			server.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/file", nil))
			if got := slowSummary(e); got != want {
				t.Errorf("streams %v: got %q, want %q", streams, got, want)
			}
		})
	}
}
