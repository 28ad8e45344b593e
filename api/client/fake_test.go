package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/consensus/pacing"
	"vertebra/lab/memconn"
)

// The test certificate is valid for these hosts.
const n1, n2, n3 = "n1.example.com:1", "n2.example.com:1", "n3.example.com:1"

const nhsNumber = "9993997404"

// fakeCluster is a set of HTTPS servers on an in-memory network.
type fakeCluster struct {
	t       *testing.T
	config  Config
	servers sync.Map // fakeServer by host
	// clientAuth applies to the servers that start afterwards.
	clientAuth tls.ClientAuthType

	mu      sync.Mutex
	members []member
	// latency delays all requests to a host, and work all except health checks.
	latency, work map[string]time.Duration
	// cutOff and unready list the hosts that fail /readyz?majority, and both health checks.
	cutOff, unready []string
	// handle serves all requests except health checks and discovery, and requests records them.
	handle   http.HandlerFunc
	requests []*http.Request
}

// simulate runs a test in simulated time, with three nodes of which the client is given the first.
func simulate(t *testing.T, test func(*testing.T, *fakeCluster)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeCluster{t: t, handle: func(http.ResponseWriter, *http.Request) {}}
		f.config = Config{Endpoints: []string{"https://" + n1}, TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
		f.config.DialContext = func(ctx context.Context, _, host string) (net.Conn, error) {
			if server, ok := f.servers.Load(host); ok {
				return server.(fakeServer).listener.Dial(ctx, "tcp", host)
			}
			return nil, errors.New("connection refused")
		}
		for _, host := range []string{n1, n2, n3} {
			f.config.TLS.RootCAs.AddCert(f.start(host).Certificate())
			f.members = append(f.members, member{ID: host[:2], HTTP: host})
		}
		test(t, f)
	})
}

type fakeServer struct {
	*httptest.Server
	listener memconn.Listener
}

func (f *fakeCluster) start(host string) fakeServer {
	listener := memconn.Listen(1 << 20)
	config := &http.Server{Handler: f, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)}
	server := fakeServer{&httptest.Server{Listener: listener, Config: config}, listener}
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{ClientAuth: f.clientAuth, NextProtos: []string{"h2", "http/1.1"}}
	server.StartTLS()
	f.servers.Store(host, server)
	f.t.Cleanup(func() { f.kill(host) })
	return server
}

func (f *fakeCluster) kill(host string) {
	synctest.Wait()
	if server, ok := f.servers.LoadAndDelete(host); ok {
		_ = server.(fakeServer).Config.Close()
	}
	synctest.Wait()
}

func (f *fakeCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	latency := f.latency[r.Host]
	if r.URL.Path != "/readyz" {
		latency += f.work[r.Host]
	}
	f.mu.Unlock()
	pacing.Sleep(r.Context(), latency)
	_ = r.ParseForm()
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case r.Form.Has("majority") && slices.Contains(f.cutOff, r.Host),
		r.URL.Path == "/readyz" && slices.Contains(f.unready, r.Host):
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/readyz", r.Context().Err() != nil:
	case r.URL.Path == nodesPath && f.members == nil:
		http.NotFound(w, r)
	case r.URL.Path == nodesPath:
		_ = json.NewEncoder(w).Encode(map[string]any{"nodes": f.members})
	default:
		f.requests = append(f.requests, r)
		f.handle(w, r)
	}
}

// change changes the cluster's settings while a client is connected.
func (f *fakeCluster) change(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeCluster) connect() *Client {
	f.t.Helper()
	c, err := New(f.t.Context(), f.config)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = c.Close() })
	return c
}

// takeRequests returns the requests since its last call.
func (f *fakeCluster) takeRequests() (requests []*http.Request) {
	synctest.Wait()
	f.change(func() { requests, f.requests = f.requests, nil })
	return requests
}

// expectHosts sends a request many times, and checks that only the given hosts receive it.
func (f *fakeCluster) expectHosts(c *Client, req Request, hosts ...string) {
	f.t.Helper()
	for range 20 {
		if _, err := c.Do(f.t.Context(), req); err != nil {
			f.t.Fatal(err)
		}
	}
	for _, r := range f.takeRequests() {
		if !slices.Contains(hosts, r.Host) {
			f.t.Fatalf("%s went to %s, want %v", r.Method, r.Host, hosts)
		}
	}
}
