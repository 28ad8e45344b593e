package main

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
	"vertebra/cmd/vertebra/certs"
)

// adminServer is the operator's port: metrics, profiles, health. It starts before
// the node and ends after it, so that a start that takes long can be watched.
type adminServer struct {
	listener net.Listener
	server   *http.Server
	// mux may be given further handlers while it serves: a node adds its own calls.
	mux *http.ServeMux
	// cluster are the operator's calls, which answer 503 until a node is attached.
	cluster *clusterCalls
}

// startAdmin listens and serves until shut down. The folder, which may be nil, says whether
// over TLS.
func startAdmin(address string, folder *certs.Folder, registry *prometheus.Registry, ready func() error, log *slog.Logger) (*adminServer, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, &settingError{"admin", err.Error()}
	}
	listener = folder.Admin(listener)
	mux := http.NewServeMux()
	adminPages(mux, registry, ready)
	calls := &clusterCalls{log: log, ready: ready}
	mux.Handle("/cluster/v1/", calls.handler())
	mux.HandleFunc("/admin/", func(w http.ResponseWriter, r *http.Request) { // until the node adds its own under /admin/v1/
		if err := ready(); err != nil {
			writeCallError(w, &callError{http.StatusServiceUnavailable, codeUnavailable, err.Error()})
			return
		}
		http.NotFound(w, r)
	})
	// Who reaches the port may use it, but for a web page that an operator's browser has open.
	handler := http.NewCrossOriginProtection().Handler(mux)
	if !folder.AsksOperators() {
		handler = askedByName(handler, nil)
	}
	a := &adminServer{listener, &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second,
		WriteTimeout:      5 * time.Minute, // a CPU profile or trace takes as long as was asked for
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(edge.ServerLines{Handler: log.Handler()}, slog.LevelWarn),
	}, mux, calls}
	go func() {
		if err := a.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("admin port stopped serving", "error", err)
		}
	}()
	return a, nil
}

func (a *adminServer) address() string { return a.listener.Addr().String() }

// stop ends the server. Requests that are still running after ctx are cut off, which is
// no failure: a profile may have been asked for that takes longer.
func (a *adminServer) stop(ctx context.Context) error {
	if a.server.Shutdown(ctx) == nil {
		return nil
	}
	return a.server.Close()
}

// routes takes the handlers of pages and calls: a mux, or a test that wants to know all there are.
type routes interface {
	Handle(pattern string, handler http.Handler)
	HandleFunc(pattern string, handler func(http.ResponseWriter, *http.Request))
}

// adminPages are what the admin port has before there is a node. pprof's handlers are named one by one: the
// package's own way, importing it for effect, puts them on the default mux, where
// any other package's server could expose them.
func adminPages(mux routes, registry *prometheus.Registry, ready func() error) {
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 10 * time.Second}))
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { answerHealth(w, nil) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { answerHealth(w, ready()) })
}

func answerHealth(w http.ResponseWriter, err error) {
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// maxAuditFindings bounds the findings of one audit: the first ones.
const maxAuditFindings = 100

// auditing adds the operator's call that audits what the node has, while it serves.
//
//	POST /admin/v1/audit   {"records": n, "findings": ["..."]}
func auditing(node *cluster.Node, others http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", others)
	mux.HandleFunc("POST /admin/v1/audit", func(w http.ResponseWriter, r *http.Request) {
		answer := struct {
			Records  uint64   `json:"records"`
			Findings []string `json:"findings"`
		}{Findings: []string{}}
		var err error
		answer.Records, err = node.Audit(r.Context(), api.Checks(), func(finding string) {
			if len(answer.Findings) < maxAuditFindings {
				answer.Findings = append(answer.Findings, finding)
			}
		})
		if err != nil {
			http.Error(w, "audit: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // an operator who has gone needs no answer
	})
	return mux
}
