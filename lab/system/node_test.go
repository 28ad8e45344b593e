package system

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/release"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/storage/sealed"
)

// devPorts returns dev arguments that select free ports, because the defaults may be in use.
func devPorts(args ...string) []string {
	return append([]string{"dev", "--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0"}, args...)
}

// startDev runs the sandbox until the test ends it, and returns when it is ready.
func startDev(t *testing.T, p *testProgram, args ...string) (end func() int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	status := make(chan int, 1)
	go func() { status <- p.Run(ctx, devPorts(append([]string{"--log-level", "info"}, args...)...)) }()
	awaitLong(t, "the sandbox is ready", func() bool {
		select {
		case s := <-status:
			t.Fatalf("ended with status %d: %s", s, p.err.String())
		default:
		}
		return strings.Contains(p.err.String(), "msg=ready")
	})
	return func() int { cancel(); return <-status }
}

// adminURL extracts the admin URL from the output of dev.
func adminURL(t *testing.T, p *testProgram) string {
	t.Helper()
	found := regexp.MustCompile(`(http://\S+)/metrics`).FindStringSubmatch(p.out.String())
	if found == nil {
		t.Fatalf("no metrics in\n%s", p.out.String())
	}
	return found[1]
}

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

func TestDevLifecycle(t *testing.T) {
	p := newTestProgram()
	end := startDev(t, p, "--patients", "30")
	if len(p.node.people) != 30 || !p.node.settings.Sandbox || p.node.settings.Shards != servecmd.DevShards {
		t.Errorf("%d people, settings %+v", len(p.node.people), p.node.settings)
	}
	admin := adminURL(t, p)
	for path, want := range map[string]string{"/readyz": "ok", "/livez": "ok", "/metrics": "go_goroutines", "/debug/pprof/": "heap"} {
		if status, body := get(t, admin+path); status != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %d %.80s", path, status, body)
		}
	}
	if status, _ := get(t, admin+"/nothing"); status != http.StatusNotFound {
		t.Errorf("/nothing: %d", status)
	}
	data := p.node.settings.Data
	if _, err := os.Stat(data); err != nil {
		t.Errorf("data: %v", err)
	}
	if status := end(); status != 0 || !p.node.stopped {
		t.Errorf("status %d, stopped %v: %s", status, p.node.stopped, p.err.String())
	}
	if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("temporary data is still there: %v", err)
	}
}

func TestDevPrintsOnlyItsBanner(t *testing.T) {
	p := newTestProgram()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	status := make(chan int, 1)
	go func() { status <- p.Run(ctx, devPorts("--patients", "3")) }()
	awaitLong(t, "the banner", func() bool { return strings.Contains(p.out.String(), "/manual") })
	cancel()
	<-status
	// A stalled machine may cause warnings or a progress line, so look only for routine output.
	if log := p.err.String(); strings.Contains(log, "level=INFO") || strings.Contains(log, "loaded 3 people") {
		t.Errorf("dev printed:\n%s", log)
	}
}

// The example patient is neither restricted nor dead, and an apostrophe in the name is quoted for the shell.
func TestDevPrintsThreeLinesToTry(t *testing.T) {
	p := newTestProgram()
	startDev(t, p, "--patients", "3")()
	_, try, _ := strings.Cut(p.out.String(), "Try\n\n")
	try = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`).ReplaceAllString(try, "UUID")
	try = regexp.MustCompile(`127\.0\.0\.1:[0-9]+`).ReplaceAllString(try, "HOST")
	want := `curl -i -H 'X-Request-ID: UUID' 'http://HOST/personal-demographics/FHIR/R4/Patient/9910000002'

curl -i -H 'X-Request-ID: UUID' 'http://HOST/personal-demographics/FHIR/R4/Patient?birthdate=eq1980-01-02&family=O%27Hara+2&gender=female'

curl -i -H 'X-Request-ID: UUID' -X PATCH -H 'If-Match: W/"3"' -H 'Content-Type: application/json-patch+json' -d '{"patches":[{"op":"add","path":"/telecom/-","value":{"system":"email","use":"temp","value":"try.me@example.com"}}]}' 'http://HOST/personal-demographics/FHIR/R4/Patient/9910000002'
`
	if try != want {
		t.Errorf("printed\n%s\nwant\n%s", try, want)
	}
}

// Most services require a token, so dev prints how to get one. fleet_test.go uses that request.
func TestDevPrintsTokenInstructions(t *testing.T) {
	p := newTestProgram()
	startDev(t, p)()
	if got := p.out.String(); !regexp.MustCompile(`(?m)^  token +curl -d '{"persona":"user:clinician"}' http://[^ ]+/sandbox/v1/token$`).MatchString(got) {
		t.Errorf("printed\n%s", got)
	}
}

func TestEmptyDevPrintsCreateExample(t *testing.T) {
	p := newTestProgram()
	startDev(t, p, "--patients", "0")()
	if got := p.out.String(); strings.Count(got, "curl -i ") != 3 || !strings.Contains(got, "/sandbox/v1/seed") {
		t.Errorf("printed\n%s", got)
	}
}

func TestDevKeepsExplicitDataDirectory(t *testing.T) {
	p := newTestProgram()
	dir := t.TempDir()
	file := cmdtest.WriteFile(t, `{"resourceType":"Patient","id":"9990000000"}`+"\n"+`broken`+"\n")
	startDev(t, p, "--patients", "0", "--data", dir, "--load", file)()
	if _, err := os.Stat(dir); err != nil || p.node.settings.Data != dir {
		t.Errorf("data %q: %v", p.node.settings.Data, err)
	}
	if len(p.node.people) != 1 || !strings.Contains(p.err.String(), ":2: left out: not JSON") {
		t.Errorf("%d people: %s", len(p.node.people), p.err.String())
	}
}

// A restart loads only additional patients, because the existing ones may have been changed.
func TestDevLoadsSyntheticPatientsOnce(t *testing.T) {
	dir, first := t.TempDir(), newTestProgram()
	startDev(t, first, "--patients", "30", "--data", dir)()
	held := first.node.people
	changed := slices.Max(slices.Collect(maps.Keys(held)))
	was := held[changed]
	held[changed] = held[slices.Min(slices.Collect(maps.Keys(held)))]
	again := newTestProgram()
	again.node.people = held
	startDev(t, again, "--patients", "40", "--data", dir)()
	if len(held) != 40 || held[changed] == was {
		t.Errorf("%d people, one of them is %s again", len(held), held[changed])
	}
}

func TestNodeFailureExitStatus(t *testing.T) {
	p := newTestProgram()
	p.node.startErr = errors.New("disk is read-only")
	if status := p.Run(t.Context(), devPorts()); status != cli.ExitFailed || !strings.Contains(p.err.String(), "disk is read-only") {
		t.Errorf("status %d: %s", status, p.err.String())
	}
	p = newTestProgram()
	p.StartNode = func(ctx context.Context, s node.Settings, parts node.Deps) (*node.Running, error) {
		running, err := p.node.start(ctx, s, parts)
		p.node.failed <- errors.New("disk lost")
		return running, err
	}
	if status := p.Run(t.Context(), devPorts("--patients", "0")); status != cli.ExitFailed || !strings.Contains(p.err.String(), "node failed: disk lost") || !p.node.stopped {
		t.Errorf("status %d: %s", status, p.err.String())
	}
}

func TestServeNeverOpensTheSandbox(t *testing.T) {
	p := newTestProgram("VERTEBRA_SANDBOX=true")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	args := append([]string{"serve"}, cmdtest.ServeArgs("--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0")...)
	if status := p.Run(ctx, args); status != 0 {
		t.Fatalf("status %d: %s", status, p.err.String())
	}
	if p.node.settings.Sandbox || p.node.settings.Access != node.AccessGateway {
		t.Errorf("settings %+v", p.node.settings)
	}
}

// The prescriber CAs and CRLs come from files, and a node warns if either is missing.
func TestPrescriberTrustSettings(t *testing.T) {
	made := filepath.Join(t.TempDir(), "certs")
	if err := certs.Make(made, certs.Options{Nodes: []string{"n1"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]struct {
		status   int
		known    bool
		wantText string
	}{
		"":                                    {0, true, "until you install the prescribers' CAs"},
		filepath.Join(made, "clients-ca.pem"): {0, true, "until you install the CRLs"},
		filepath.Join(made, "clients-ca.key"): {cli.ExitFailed, false, "--prescribers-ca: "},
		filepath.Join(made, "another-ca.pem"): {0, true, "another-ca.pem"},
	} {
		p := newTestProgram()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		status := p.Run(ctx, append([]string{"serve"}, cmdtest.ServeArgs("--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--prescribers-ca", file)...))
		output := p.err.String()
		if status != want.status || (p.node.settings.Prescribers != nil) != want.known || !strings.Contains(output, want.wantText) || want.known && strings.Contains(output, "anybody") {
			t.Errorf("%q: status %d: %s", filepath.Base(file), status, output)
		}
	}
}

func TestLoadCommand(t *testing.T) {
	fake := &fakeNode{people: map[string]string{}}
	server, err := fake.start(t.Context(), node.Settings{GRPC: "127.0.0.1:0"}, node.Deps{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Stop(context.Background()) }()
	good, bad := cmdtest.WriteFile(t, `{"resourceType":"Patient","id":"9990000000"}`+"\n"), cmdtest.WriteFile(t, `{"resourceType":"Patient","id":"9990000001"}`+"\nsecret\n")
	for _, test := range []struct {
		file, stdin   string
		status        int
		stdout, error string
	}{
		{file: good, status: 0, stdout: "loaded 1 people in "},
		{file: bad, status: cli.ExitFindings, stdout: ", 1 lines left out", error: ":2: left out: not JSON"},
		{file: "-", stdin: `{"resourceType":"Patient","id":"9990000002"}`, status: 0, stdout: "loaded 1 people in "},
		{file: "missing.ndjson", status: cli.ExitFailed, error: "missing.ndjson"},
	} {
		p := newTestProgram()
		p.Stdin = strings.NewReader(test.stdin)
		status := p.Run(t.Context(), []string{"load", test.file, "--grpc", server.GRPCAddress})
		if status != test.status || !strings.Contains(p.out.String(), test.stdout) || !strings.Contains(p.err.String(), test.error) {
			t.Errorf("%s: status %d\n%s\n%s", test.file, status, p.out.String(), p.err.String())
		}
		if strings.Contains(p.out.String()+p.err.String(), "secret") {
			t.Errorf("%s: a line's content is shown: %s", test.file, p.err.String())
		}
	}
	if len(fake.people) != 3 {
		t.Errorf("%d people", len(fake.people))
	}
}

// If the node requires credentials, the error names the flags to use.
func TestLoadWithoutCredentials(t *testing.T) {
	for _, rejection := range []codes.Code{codes.Unauthenticated, codes.PermissionDenied} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return status.Error(rejection, "ACCESS_DENIED") }))
		defer server.Stop()
		go func() { _ = server.Serve(listener) }()
		p := newTestProgram()
		ended := p.Run(t.Context(), []string{"load", cmdtest.WriteFile(t, `{"resourceType":"Patient","id":"9990000000"}`), "--grpc", listener.Addr().String()})
		if ended != cli.ExitFailed || !strings.Contains(p.err.String(), "--application") {
			t.Errorf("%v: status %d: %s", rejection, ended, p.err.String())
		}
	}
}

func TestGenerateIsRepeatable(t *testing.T) {
	first, second := newTestProgram(), newTestProgram()
	first.People, second.People = cli.SyntheticPatients, cli.SyntheticPatients
	path := filepath.Join(t.TempDir(), "people.ndjson")
	if first.Run(t.Context(), []string{"generate", "--patients", "20", "--seed", "7"}) != 0 {
		t.Fatal(first.err.String())
	}
	if second.Run(t.Context(), []string{"generate", "--patients", "20", "--seed", "7", "--out", path}) != 0 {
		t.Fatal(second.err.String())
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if number := servecmd.NumberOf([]byte(line)); len(number) != 10 {
			t.Errorf("a line about %q", number)
		}
	}
	if first.out.String() != string(text) || strings.Count(string(text), "\n") != 20 || second.out.String() != "" {
		t.Errorf("%d bytes to standard output, %d to the file", len(first.out.String()), len(text))
	}
}

func TestCheckCommand(t *testing.T) {
	p := newTestProgram()
	p.Check = func(_ context.Context, data string, _ *sealed.Keyring) (node.CheckReport, error) {
		if data != "dir" {
			return node.CheckReport{}, errors.New("not a data directory")
		}
		return node.CheckReport{Shards: 2, Records: 5, Postings: 7, Documents: 5, Findings: []string{"shard 1: a posting without a record"}}, nil
	}
	if status := p.Run(t.Context(), []string{"check", "--data", "dir"}); status != cli.ExitFindings {
		t.Errorf("status %d: %s", status, p.err.String())
	}
	if want := "shard 1: a posting without a record\nchecked 2 shards, 5 records, 7 postings, 5 indexed documents: 1 findings\n"; p.out.String() != want {
		t.Errorf("printed %q", p.out.String())
	}
	if status := p.Run(t.Context(), []string{"check", "--data", "other"}); status != cli.ExitFailed {
		t.Errorf("status %d: %s", status, p.err.String())
	}
}

func TestVersion(t *testing.T) {
	p := newTestProgram()
	if p.Run(t.Context(), []string{"version"}) != 0 || !strings.HasPrefix(p.out.String(), "vertebra "+release.Tag) {
		t.Errorf("printed %q", p.out.String())
	}
}

func TestCompletion(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		p := newTestProgram()
		if status := p.Run(t.Context(), []string{"completion", shell}); status != 0 || !strings.Contains(p.out.String(), "vertebra") {
			t.Errorf("%s: status %d", shell, status)
		}
	}
}

// A load works against a gateway-mode node that requires client certificates.
func TestLoadOverTLS(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
		t.Fatal(err)
	}
	folder, err := certs.Open(dir, "n1", time.Now, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	node, output := &fakeNode{people: map[string]string{}}, make(chan metadata.MD, 1)
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(folder.Server("h2"))), grpc.StreamInterceptor(
		func(to any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			md, _ := metadata.FromIncomingContext(stream.Context())
			output <- md
			return handle(to, stream)
		}))
	vertebrav1.RegisterLocatorServer(server, node)
	served := make(chan struct{})
	go func() { defer close(served); _ = server.Serve(listener) }()
	defer func() { server.Stop(); <-served }()

	p := newTestProgram()
	people := cmdtest.WriteFile(t, `{"resourceType":"Patient","id":"9990000000"}`+"\n")
	status := p.Run(t.Context(), []string{"load", people, "--grpc", listener.Addr().String(), "--certs", dir, "--application", "first-load"})
	if status != 0 || len(node.people) != 1 {
		t.Fatalf("status %d, %d people: %s", status, len(node.people), p.err.String())
	}
	md := <-output
	for name, want := range map[string]string{"nhsd-access-mode": "application-restricted", "nhsd-application-id": "first-load", "nhsd-scopes": "vertebra:load vertebra:load-prescriptions"} {
		if got := md.Get(name); len(got) != 1 || got[0] != want {
			t.Errorf("%s: %q", name, got)
		}
	}
	p = newTestProgram()
	if status := p.Run(t.Context(), []string{"load", people, "--grpc", listener.Addr().String(), "--certs", t.TempDir()}); status != cli.ExitUsage {
		t.Errorf("without certificates: status %d, %s", status, p.err.String())
	}
}
