package clustercmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"vertebra/cmd/vertebra/cli"
)

func TestReadyAsksOneNode(t *testing.T) {
	node := func(status int, body string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/readyz" {
				t.Errorf("got a request for %s", r.URL.Path)
			}
			w.WriteHeader(status)
			fmt.Fprintln(w, body)
		}))
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	ready, starting := node(200, "ok"), node(503, "not ready: replaying the log")
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()

	for _, test := range []struct {
		name, environ, args string
		status              int
		want                string
	}{
		{"ready", "", "--admin " + ready, 0, "ready\n"},
		{"starting", "", "--admin " + starting, 1, "is not ready: replaying the log"},
		{"another server", "", "--admin " + node(404, "<html>"), 1, "returned 404 Not Found"},
		{"TLS", "", "--admin " + secure.Listener.Addr().String(), 1, "requires TLS"},
		{"several nodes", "", "--admin " + starting + "," + ready, 2, "admin"},
		{"its own node", "VERTEBRA_OPERATOR_ADMIN=" + ready + " VERTEBRA_ADMIN=" + starting, "", 1, "replaying"},
		{"monitor port", "VERTEBRA_ADMIN=" + starting + " VERTEBRA_OPERATOR_CERTS=missing VERTEBRA_MONITOR=" + ready, "", 0, "ready\n"},
	} {
		var out strings.Builder
		p := &cli.Program{Environ: strings.Fields(test.environ), Stdout: &out, Stderr: &out}
		cmd := ReadyCommand(p)
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		status := p.Execute(t.Context(), cmd, append([]string{}, strings.Fields(test.args)...))
		if status != test.status || !strings.Contains(out.String(), test.want) {
			t.Errorf("%s: status %d and %q, want %d and %q", test.name, status, out.String(), test.status, test.want)
		}
	}
}
