package edge

import (
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
)

// A request passes the turnstile once if it is the first on its connection, or follows a write over HTTP/1.
func TestRequestsAfterWritesArePaced(t *testing.T) {
	e := New(Config{Cluster: &apitest.Cluster{Time: time.Now()}, Access: access.Sandbox{}, Random: rand.Reader})
	for protocol, want := range map[string]int64{"plain": 3, "TLS": 3, "HTTP/2": 1} {
		var passed atomic.Int64
		server := httptest.NewUnstartedServer(nil)
		server.Config = e.Server(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
		}))
		server.Listener = pacedListener{server.Listener, func() { passed.Add(1) }}
		server.EnableHTTP2 = protocol == "HTTP/2"
		if protocol == "plain" {
			server.Start()
		} else {
			server.StartTLS()
		}
		client := server.Client()
		client.Transport.(*http.Transport).MaxConnsPerHost = 1
		for _, method := range []string{"GET", "GET", "PATCH", "POST", "GET", "HEAD", "GET"} {
			req, _ := http.NewRequestWithContext(t.Context(), method, server.URL, strings.NewReader(strings.Repeat("x", 100_000)))
			resp, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
		if got := passed.Load(); got != want {
			t.Errorf("%s: %d requests were paced, want %d", protocol, got, want)
		}
		server.Close()
	}
}
