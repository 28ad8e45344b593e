package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit/archive"
	"vertebra/cmd/vertebra/certs"
)

// --admin takes precedence over VERTEBRA_ADMIN, an unreachable address is skipped, proxies are bypassed, and the node's
// error text is printed.
func TestOperatorCalls(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://127.0.0.1:1")
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/admin/v1/mailboxes" {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = w.Write([]byte(`{"resourceType":"OperationOutcome","issue":[{"diagnostics":"event is not known"}]}`))
			return
		}
		_, _ = w.Write([]byte(`{"mailboxes":["X26ABC1"]}`))
	}))
	defer node.Close()
	here := node.Listener.Addr().String()

	for _, test := range []struct {
		flags, environ []string
	}{
		{[]string{"--admin", here}, []string{"VERTEBRA_ADMIN=127.0.0.1:1"}},
		{nil, []string{"VERTEBRA_ADMIN=127.0.0.1:1," + here}},
	} {
		p := newTestProgram()
		p.environ = test.environ
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		o := &operator{program: &p.program}
		o.flags(flags)
		if err := flags.Parse(test.flags); err != nil {
			t.Fatal(err)
		}
		var answer struct{ Mailboxes []string }
		if err := o.call(t.Context(), http.MethodGet, "mailboxes", nil, &answer); err != nil || len(answer.Mailboxes) != 1 {
			t.Errorf("%v %v: %v, %v", test.flags, test.environ, answer, err)
		}
		err := o.call(t.Context(), http.MethodPost, "events/stage", struct{}{}, &answer)
		wrong, ok := errors.AsType[*statusError](err)
		if !ok || wrong.status != exitUsage || wrong.Error() != "event is not known" {
			t.Errorf("%v: %v", test.flags, err)
		}
	}
}

// Audit queries authenticate with a token or with gateway headers.
func TestAuditQueryCredentials(t *testing.T) {
	var authorization string
	var caller access.Caller
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", archive.ContentType)
		authorization = r.Header.Get("Authorization")
		caller, _ = access.Gateway{}.Identify(r.Context(), func(name string) (string, bool) { return r.Header.Get(name), true })
	}))
	defer node.Close()
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("abc1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ask := func(flags ...string) int {
		authorization, caller = "", access.Caller{}
		return newTestProgram().run(t.Context(), append([]string{"audit", "export", "--admin", node.Listener.Addr().String()}, flags...))
	}
	if status := ask("--token-file", token); status != 0 || authorization != "Bearer abc1" || caller.Application != "" {
		t.Errorf("with a token: %d, %q, %+v", status, authorization, caller)
	}
	if status := ask("--application", "complaints"); status != 0 || authorization != "" || caller.Application != "complaints" || !slices.Contains(caller.Scopes, access.AuditScope) {
		t.Errorf("as an application: %d, %q, %+v", status, authorization, caller)
	}
	if status := ask("--application", "complaints", "--token-file", token); status != exitUsage {
		t.Errorf("with both: %d", status)
	}
	if status := ask(); status != exitUsage {
		t.Errorf("as nobody: %d", status)
	}
}

// roundTripFunc is an http.RoundTripper that needs no network.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestAHungNodeIsPassedOver checks that each request goes once to a healthy node, without waiting for a hung one to time
// out.
func TestAHungNodeIsPassedOver(t *testing.T) {
	for base, path := range map[string]string{clusterPrefix: "nodes/n1/remove", servicesPrefix: "mailboxes"} {
		synctest.Test(t, func(t *testing.T) {
			var posted lockedBuffer
			client := newOperatorClient([]string{"hung", "starting", "healthy"}, base, nil)
			client.http.Transport = roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodPost {
					fmt.Fprintln(&posted, r.URL.Host+r.URL.Path)
				}
				w := httptest.NewRecorder()
				switch r.URL.Host {
				case "hung":
					<-r.Context().Done()
					return nil, r.Context().Err()
				case "starting":
					w.WriteHeader(http.StatusServiceUnavailable)
				default:
					fmt.Fprint(w, `{"from":"n2"}`)
				}
				return w.Result(), nil
			})
			for _, want := range []time.Duration{client.probeTimeout / 5, 0} { // the second request tries the healthy node first
				start := time.Now()
				err := client.call(t.Context(), http.MethodPost, path, struct{}{}, &struct{}{})
				if took := time.Since(start); err != nil || took != want {
					t.Errorf("the request returned %v after %v, want success after %v", err, took, want)
				}
			}
			if got, want := posted.String(), strings.Repeat("healthy"+base+path+"\n", 2); got != want {
				t.Errorf("posted %q, want %q", got, want)
			}
		})
	}
}

// If no node responds to its probe, the error names them and the request is not sent.
func TestASilentNodeIsNamed(t *testing.T) {
	release := make(chan struct{})
	hung := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	defer hung.Close()
	defer close(release)
	address := hung.Listener.Addr().String()
	client := newOperatorClient([]string{address}, clusterPrefix, nil)
	defer client.close()
	client.probeTimeout = 50 * time.Millisecond
	if err := client.call(t.Context(), http.MethodPost, "nodes/n1/drain", struct{}{}, &struct{}{}); !errors.Is(err, errProbeTimeout) || !strings.Contains(err.Error(), address) {
		t.Error(err)
	}
}

// With an operator CA, the admin port accepts only certificates from that CA.
func TestAdminOverTLS(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Operators: true, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
		t.Fatal(err)
	}
	var said lockedBuffer
	log := slog.New(slog.NewTextHandler(&said, nil))
	folder, err := certs.Open(dir, "n1", time.Now, log)
	if err != nil {
		t.Fatal(err)
	}
	admin, err := startAdmin("127.0.0.1:0", folder, prometheus.NewRegistry(), func() error { return nil }, log)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = admin.stop(t.Context()) }()
	strange := filepath.Join(t.TempDir(), "strange") // a client certificate posing as an operator's
	if err := os.CopyFS(strange, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	private(t, strange)
	for _, end := range []string{".pem", ".key"} {
		if err := os.Rename(filepath.Join(strange, "gateway"+end), filepath.Join(strange, "operator"+end)); err != nil {
			t.Fatal(err)
		}
	}
	for name, test := range map[string]struct {
		flags, environ []string
		answered       bool
	}{
		"with a certificate":         {[]string{"--certs", dir}, nil, true},
		"which the variable names":   {nil, []string{"VERTEBRA_OPERATOR_CERTS=" + dir}, true},
		"with a client's":            {[]string{"--certs", strange}, nil, false},
		"without TLS":                {nil, nil, false},
		"with the variable of nodes": {nil, []string{"VERTEBRA_CERTS=" + dir}, false},
	} {
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		o := &operator{program: &program{environ: test.environ, stderr: io.Discard}}
		o.flags(flags)
		if err := flags.Parse(append(test.flags, "--admin", admin.address())); err != nil {
			t.Fatal(err)
		}
		client, err := o.dial(clusterPrefix)
		if err != nil {
			t.Fatal(err)
		}
		err = client.call(t.Context(), http.MethodPost, "nodes/n1/drain", struct{}{}, &struct{}{})
		failed, ok := errors.AsType[*callError](err) // an authorised client gets 503, because no node is attached
		if answered := ok && failed.Status == http.StatusServiceUnavailable; answered != test.answered {
			t.Errorf("%s: %v", name, err)
		}
		client.close()
	}
	if !strings.Contains(said.String(), "path=/cluster/v1/nodes/n1/drain by=operator") {
		t.Error("who called is not logged:", said.String())
	}
}
