package system

import (
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit/archive"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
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
		p.Environ = test.environ
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		o := &adminapi.Operator{Program: &p.Program}
		o.Flags(flags)
		if err := flags.Parse(test.flags); err != nil {
			t.Fatal(err)
		}
		var resp struct{ Mailboxes []string }
		if err := o.Call(t.Context(), http.MethodGet, "mailboxes", nil, &resp); err != nil || len(resp.Mailboxes) != 1 {
			t.Errorf("%v %v: %v, %v", test.flags, test.environ, resp, err)
		}
		err := o.Call(t.Context(), http.MethodPost, "events/stage", struct{}{}, &resp)
		wrong, ok := errors.AsType[*cli.StatusError](err)
		if !ok || wrong.Status != cli.ExitUsage || wrong.Error() != "event is not known" {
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
		caller, _ = access.Gateway{}.Identify(r.Context(), func(name string) (string, bool) { return r.Header.Get(name), r.Header.Get(name) != "" })
	}))
	defer node.Close()
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("abc1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	call := func(flags ...string) int {
		authorization, caller = "", access.Caller{}
		return newTestProgram().Run(t.Context(), append([]string{"audit", "export", "--admin", node.Listener.Addr().String()}, flags...))
	}
	if status := call("--token-file", token); status != 0 || authorization != "Bearer abc1" || caller.Application != "" {
		t.Errorf("with a token: %d, %q, %+v", status, authorization, caller)
	}
	if status := call("--application", "complaints"); status != 0 || authorization != "" || caller.Application != "complaints" || !slices.Contains(caller.Scopes, access.AuditScope) {
		t.Errorf("as an application: %d, %q, %+v", status, authorization, caller)
	}
	if status := call("--application", "complaints", "--token-file", token); status != cli.ExitUsage {
		t.Errorf("with both: %d", status)
	}
	if status := call(); status != cli.ExitUsage {
		t.Errorf("as nobody: %d", status)
	}
}

// With an operator CA, the admin port accepts only certificates from that CA.
func TestAdminOverTLS(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Operators: true, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
		t.Fatal(err)
	}
	var output cmdtest.LockedBuffer
	log := slog.New(slog.NewTextHandler(&output, nil))
	folder, err := certs.Open(dir, "n1", time.Now, log)
	if err != nil {
		t.Fatal(err)
	}
	admin, err := node.StartAdmin(node.Settings{Admin: "127.0.0.1:0", CertDirectory: folder}, prometheus.NewRegistry(), func() error { return nil }, log)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = admin.Stop(t.Context()) }()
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
		responded      bool
	}{
		"with a certificate":         {[]string{"--certs", dir}, nil, true},
		"which the variable names":   {nil, []string{"VERTEBRA_OPERATOR_CERTS=" + dir}, true},
		"with a client's":            {[]string{"--certs", strange}, nil, false},
		"without TLS":                {nil, nil, false},
		"with the variable of nodes": {nil, []string{"VERTEBRA_CERTS=" + dir}, false},
	} {
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		o := &adminapi.Operator{Program: &cli.Program{Environ: test.environ, Stderr: io.Discard}}
		o.Flags(flags)
		if err := flags.Parse(append(test.flags, "--admin", admin.Address())); err != nil {
			t.Fatal(err)
		}
		client, err := o.Dial(adminapi.ClusterPrefix)
		if err != nil {
			t.Fatal(err)
		}
		err = client.Call(t.Context(), http.MethodPost, "nodes/n1/drain", struct{}{}, &struct{}{})
		failed, ok := errors.AsType[*adminapi.CallError](err) // an authorised client gets 503, because no node is attached
		if responded := ok && failed.Status == http.StatusServiceUnavailable; responded != test.responded {
			t.Errorf("%s: %v", name, err)
		}
		client.Close()
	}
	if !strings.Contains(output.String(), "path=/cluster/v1/nodes/n1/drain by=operator") {
		t.Error("who called is not logged:", output.String())
	}
}
