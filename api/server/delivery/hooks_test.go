package delivery

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/server/outbound"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// Each failure is logged with a fixed reason, and without the URL's path or any text from the remote server.
func TestWhyAWebhookFails(t *testing.T) {
	responding := func(resp func(http.ResponseWriter)) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { resp(w) }))
		t.Cleanup(s.Close)
		return s.URL
	}
	status := func(code int) string {
		return responding(func(w http.ResponseWriter) { w.Header().Set("Location", "/elsewhere"); w.WriteHeader(code) })
	}
	raw := func(text string) string {
		return responding(func(w http.ResponseWriter) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = conn.Write([]byte(text))
			_ = conn.Close()
		})
	}
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	t.Cleanup(secure.Close)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = port.Close()
	for url, want := range map[string]string{
		"http://" + port.Addr().String(): "connection refused",
		secure.URL:                       "x509: certificate signed by unknown authority",
		strings.Replace(status(204), "http:", "https:", 1): "no connection over TLS",
		status(401):                          "answered 401 Unauthorized",
		status(410):                          "answered 410 Gone",
		status(500):                          "answered 500 Internal Server Error",
		status(307):                          "answered 307 Temporary Redirect: redirects are not followed",
		status(599):                          "answered 599",
		raw(""):                              "the connection ended without an answer",
		raw("9995000008 says hello\r\n\r\n"): "the answer is not HTTP",
		status(200):                          "",
	} {
		hook, err := json.Marshal(events.Subscription{Service: events.Hooks, Endpoint: url + "/path-secret?key=query-secret"})
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		e := &Deliverer{Cluster: lateCluster{record: record.Record{Version: 1, Body: hook}}, Client: outbound.NewClient(hookTimeout), Log: slog.New(slog.NewTextHandler(&log, nil))}
		try := e.postAll(t.Context(), []events.Notice{{ID: "1", Hook: "h"}})
		if try.why != want || try.failed() != (want != "") {
			t.Errorf("%s: %q, want %q", url, try.why, want)
		}
		e.logHealth("h", try)
		if want != "" && try.status == 0 {
			e.failures.Warn(e.Log, "failed", try.host, try.cause)
		}
		if !strings.Contains(log.String(), url) || !strings.Contains(log.String(), want) || strings.Contains(log.String(), "secret") || strings.Contains(log.String(), "9995000008") {
			t.Errorf("the log says %s", log.String())
		}
	}
	for err, want := range map[error]string{
		&net.DNSError{Err: "no such host", Name: "x.example", IsNotFound: true}: "name not found",
		&net.DNSError{Err: "server misbehaving", Name: "x.example"}:             "the name could not be looked up",
		context.DeadlineExceeded: "no answer within 15s",
	} {
		if got := transportFailure(err); got != want {
			t.Errorf("%v: %q", err, got)
		}
	}
}

// Slow webhooks are limited per host and take turns, without delaying fast ones on the same host. A deleted webhook
// leaves the metrics.
func TestSlowURLsOfAHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHookTracker()
		b.ended = func(id string) bool { return id == "b" }
		slow, fast := hookAttempt{taken: 1, host: "http://h", slow: true}, hookAttempt{taken: 1, host: "http://h"}
		ids := []string{"a", "b", "c", "d", "e", "f"}
		for _, id := range ids {
			end, _ := b.begin(id)
			b.wait.WithLabelValues(id).Observe(1)
			end(slow)
		}
		var ends []func(hookAttempt) bool
		for _, id := range ids {
			if end, ok := b.begin(id); ok {
				ends = append(ends, end)
			}
		}
		if len(ends) != slowPerHost {
			t.Errorf("%d slow ones at once", len(ends))
		}
		for range 2 {
			end, ok := b.begin("fast")
			if !ok {
				t.Fatal("a fast one waits")
			}
			end(fast)
		}
		ends[0](slow)
		if _, ok := b.begin("a"); ok {
			t.Error("a slow one overtakes those that wait")
		}
		if _, ok := b.begin("e"); !ok {
			t.Error("no place after one has ended")
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(b)
		for _, want := range []int{len(ids), len(ids) - 1} {
			families, err := registry.Gather()
			if err != nil || len(families) != 1 || len(families[0].GetMetric()) != want {
				t.Errorf("%v, want %d series: %v", families, want, err)
			}
			time.Sleep(hookForget + time.Second)
		}
	})
}
