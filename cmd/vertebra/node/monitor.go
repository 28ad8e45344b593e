package node

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/server/edge"
	"vertebra/cmd/vertebra/cli"
)

// errReasonWithheld replaces the reason why a node is not ready, which may name files and other nodes.
var errReasonWithheld = errors.New("/readyz on the admin port gives the reason")

// monitorHandler serves the monitor port, which has no authentication. An orchestrator's probes cannot present a client
// certificate, and a metrics scraper should not hold an operator's.
func monitorHandler(registry *prometheus.Registry, ready func() error) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metricsHandler(registry))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, nil) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if ready() != nil {
			writeHealth(w, errReasonWithheld)
			return
		}
		writeHealth(w, nil)
	})
	return mux
}

// startMonitor serves handler at address until the result is closed.
func startMonitor(address string, handler http.Handler, log *slog.Logger) (io.Closer, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, &cli.SettingError{Name: "monitor", Reason: err.Error()}
	}
	server := &http.Server{
		Handler:        handler,
		ReadTimeout:    5 * time.Second,
		WriteTimeout:   30 * time.Second,
		MaxHeaderBytes: 16 << 10,
		ErrorLog:       slog.NewLogLogger(edge.ServerLogHandler{Handler: log.Handler()}, slog.LevelWarn),
	}
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("monitor port stopped serving", "error", err)
		}
	}()
	return server, nil
}
