package system

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// A load that has never connected ends at the first failure, with advice, instead of being retried for minutes.
func TestLoadStopsOnPermanentError(t *testing.T) {
	folder := func() string {
		dir := filepath.Join(t.TempDir(), "certs")
		if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	serve := func(options ...grpc.ServerOption) string {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server, served := grpc.NewServer(options...), make(chan struct{})
		go func() { defer close(served); _ = server.Serve(listener) }()
		t.Cleanup(func() { server.Stop(); <-served })
		return listener.Addr().String()
	}
	dir, others := folder(), folder()
	shown, err := certs.Open(dir, "n1", time.Now, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	secure, plain := serve(grpc.Creds(credentials.NewTLS(shown.Server("h2")))), serve()
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	strange := folder() // trusts the node, but presents a certificate from another CA
	authority, err := os.ReadFile(filepath.Join(dir, "clients-ca.pem"))
	if err == nil {
		err = os.WriteFile(filepath.Join(strange, "clients-ca.pem"), authority, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	people := cmdtest.WriteFile(t, `{"resourceType":"Patient","id":"9990000000"}`+"\n")
	for name, test := range map[string]struct {
		args     []string
		wantText string
	}{
		"TLS to a node without":     {[]string{"--grpc", plain, "--certs", dir}, "does not look like a TLS handshake"},
		"none to a node with":       {[]string{"--grpc", secure}, "connection"},
		"the port for HTTP":         {[]string{"--grpc", web.Listener.Addr().String()}, "connection"},
		"another authority's node":  {[]string{"--grpc", secure, "--certs", others}, "unknown authority"},
		"a certificate of somebody": {[]string{"--grpc", secure, "--certs", strange}, "refused: "}, // the alert races with a write
		"no node":                   {[]string{"--grpc", freeAddresses(t, 1)[0]}, "connection refused"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTestProgram()
			ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
			defer cancel()
			status := p.Run(ctx, append([]string{"load", people}, test.args...))
			explained := strings.Contains(p.err.String(), test.wantText) && strings.Contains(p.err.String(), "check --grpc and --certs")
			if status != cli.ExitFailed || !explained {
				t.Errorf("status %d: %s", status, p.err.String())
			}
		})
	}
}
