package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"vertebra/api"
	"vertebra/api/server/edge"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// AdminServer serves metrics, profiles, health checks and the admin API. It starts before the node and stops after it,
// so that operators can observe a slow start.
type AdminServer struct {
	listener net.Listener
	Server   *http.Server
	// Mux receives the node's own handlers while the server is already running.
	Mux *http.ServeMux
	// Cluster serves the cluster API. It returns 503 until a node is attached.
	Cluster *ClusterAPI
}

// StartAdmin starts the admin server at s.Admin. It uses TLS while the certificate directory has an operator CA.
// Otherwise it serves the local users that [onlyLocalOperators] admits, or every client in a sandbox.
func StartAdmin(s Settings, registry *prometheus.Registry, ready func() error, log *slog.Logger) (*AdminServer, error) {
	listener, err := net.Listen("tcp", s.Admin)
	if err != nil {
		return nil, &cli.SettingError{Name: "admin", Reason: err.Error()}
	}
	listener = s.CertDirectory.Admin(listener)
	mux := http.NewServeMux()
	AdminPages(mux, registry, ready)
	calls := &ClusterAPI{log: log, ready: ready}
	mux.Handle("/cluster/v1/", calls.handler())
	mux.HandleFunc("/admin/", func(w http.ResponseWriter, r *http.Request) { // fallback until the node registers /admin/v1/
		if err := ready(); err != nil {
			writeCallError(w, &adminapi.CallError{Status: http.StatusServiceUnavailable, Code: adminapi.CodeUnavailable, Text: err.Error()})
			return
		}
		http.NotFound(w, r)
	})
	// An operator's browser is authorised, so block the requests that web pages make in it.
	secure := http.NewCrossOriginProtection().Handler(withMajority(calls.checkMajority, mux))
	plain := checkHostHeader(secure, nil)
	if !s.Sandbox {
		plain = onlyLocalOperators(plain, log)
	}
	a := &AdminServer{listener, &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.TLS != nil {
				secure.ServeHTTP(w, r)
			} else {
				plain.ServeHTTP(w, r)
			}
		}),
		ConnContext:       withLocalPeer,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second,
		WriteTimeout:      5 * time.Minute, // a CPU profile or trace lasts as long as the client requests
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(edge.ServerLogHandler{Handler: log.Handler()}, slog.LevelWarn),
	}, mux, calls}
	go func() {
		if err := a.Server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("admin port stopped serving", "error", err)
		}
	}()
	return a, nil
}

// Address returns the address that the server is bound to.
func (a *AdminServer) Address() string { return a.listener.Addr().String() }

// Stop shuts the server down. Requests still running when ctx is done are aborted. That is not an error, because one of
// them may be a long profile.
func (a *AdminServer) Stop(ctx context.Context) error {
	if a.Server.Shutdown(ctx) == nil {
		return nil
	}
	return a.Server.Close()
}

// routes is the registration interface of http.ServeMux. Tests implement it to list the routes.
type routes interface {
	Handle(pattern string, handler http.Handler)
	HandleFunc(pattern string, handler func(http.ResponseWriter, *http.Request))
}

// AdminPages registers the routes that are available before the node starts. The pprof handlers are registered
// explicitly, because the admin port does not serve the default mux.
func AdminPages(mux routes, registry *prometheus.Registry, ready func() error) {
	mux.Handle("GET /metrics", metricsHandler(registry))
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, nil) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, ready()) })
}

func metricsHandler(registry *prometheus.Registry) http.Handler {
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 10 * time.Second})
}

func writeHealth(w http.ResponseWriter, err error) {
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// maxAuditFindings limits the number of findings in an audit response.
const maxAuditFindings = 100

// withDataCheck wraps others with an endpoint that checks the consistency of a running node's data:
//
//	POST /admin/v1/audit   {"records": n, "findings": ["..."]}
func withDataCheck(node *cluster.Node, others http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", others)
	mux.HandleFunc("POST /admin/v1/audit", func(w http.ResponseWriter, r *http.Request) {
		resp := struct {
			Records  uint64   `json:"records"`
			Findings []string `json:"findings"`
		}{Findings: []string{}}
		var err error
		resp.Records, err = node.CheckRecords(r.Context(), api.Checks(), func(finding string) {
			if len(resp.Findings) < maxAuditFindings {
				resp.Findings = append(resp.Findings, finding)
			}
		})
		if err != nil {
			http.Error(w, "audit: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(resp) // fails only if the client has disconnected
	})
	return mux
}
