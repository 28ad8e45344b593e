package system

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/server/edge"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
)

var rewriteTranscripts = flag.Bool("rewrite", false, "rewrite the recorded transcripts and effects, and docs/reference")

// TestClusterTranscripts runs the scripts in testdata/cluster. Each line has one of these forms:
//
//	== name            start a cluster of five nodes in three data centres, with three shards
//	! event            apply an event; see fakeCluster.happen
//	! nodes 1 leeds    replace the cluster, giving the shard count and each node's data centre
//	$ drain n1 < text  run a "vertebra cluster" subcommand, with optional standard input
//	| text             expected standard output; 2| marks standard error
//	= 1                expected exit status, if not 0
func TestClusterTranscripts(t *testing.T) {
	files, err := filepath.Glob(filepath.Join("testdata", "cluster", "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			got := playCluster(t, string(want))
			if *rewriteTranscripts {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want) {
				t.Errorf("%s: -want +got\n%s", file, firstDifference(string(want), got))
			}
		})
	}
}

// firstDifference returns a few lines from the first difference between two texts.
func firstDifference(want, got string) string {
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	at := 0
	for at < len(a) && at < len(b) && a[at] == b[at] {
		at++
	}
	part := func(lines []string, mark string) string {
		return mark + strings.Join(lines[at:min(at+8, len(lines))], "\n"+mark)
	}
	return fmt.Sprintf("line %d:\n%s\n%s", at+1, part(a, "-"), part(b, "+"))
}

// playCluster runs a transcript and returns it with the actual output.
func playCluster(t *testing.T, text string) string {
	var out strings.Builder
	var stage *clusterStage
	for line := range strings.Lines(text) {
		mark, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		switch mark {
		case "|", "2|", "=":
			continue // expected output, which is regenerated
		case "==":
			stage = openStage(t, newFakeCluster(t, 3, "leeds", "london", "exeter", "leeds", "exeter"))
		case "!":
			if args, ok := strings.CutPrefix(rest, "nodes "); ok {
				shards := 0
				words := strings.Fields(args)
				_, _ = fmt.Sscan(words[0], &shards)
				stage = openStage(t, newFakeCluster(t, shards, words[1:]...))
			} else {
				stage.cluster.happen(t, rest)
			}
		}
		out.WriteString(line)
		if mark == "$" {
			out.WriteString(stage.run(t, rest))
		}
	}
	return out.String()
}

// clusterStage is an admin port with a fake cluster behind it.
type clusterStage struct {
	cluster *fakeCluster
	admin   *node.AdminServer
}

func openStage(t *testing.T, cluster *fakeCluster) *clusterStage {
	admin := openAdmin(t, slog.New(slog.DiscardHandler))
	admin.Cluster.Attach(cluster)
	return &clusterStage{cluster, admin}
}

func openAdmin(t *testing.T, log *slog.Logger) *node.AdminServer {
	t.Helper()
	// Some tests call the handler without a connection, whose user only a sandbox does not ask for.
	admin, err := node.StartAdmin(node.Settings{Admin: "127.0.0.1:0", Sandbox: true}, prometheus.NewRegistry(), func() error { return nil }, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := admin.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return admin
}

// run runs a command and returns its interleaved output in transcript form.
func (s *clusterStage) run(t *testing.T, command string) string {
	command, stdin, _ := strings.Cut(command, " < ")
	args := append([]string{"cluster"}, strings.Fields(command)...)
	var printed markedLines
	p := newTestProgram("VERTEBRA_ADMIN="+s.admin.Address(), "VERTEBRA_FORCE=true", "VERTEBRA_LOST=true")
	p.Stdin, p.Stdout, p.Stderr = strings.NewReader(stdin), printed.marked("|"), printed.marked("2|")
	status := p.Run(t.Context(), args)
	text := strings.ReplaceAll(printed.b.String(), s.admin.Address(), "ADMIN")
	if status != 0 {
		text += fmt.Sprintf("= %d\n", status)
	}
	return text
}

// markedLines keeps lines of several writers in the order in which they were written.
type markedLines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

type markedWriter struct {
	lines *markedLines
	mark  string
	start bool
}

func (m *markedLines) marked(mark string) io.Writer { return &markedWriter{m, mark, true} }

// Write implements io.Writer. Commands print whole lines.
func (w *markedWriter) Write(p []byte) (int, error) {
	w.lines.mu.Lock()
	defer w.lines.mu.Unlock()
	for line := range bytes.Lines(p) {
		if w.start {
			w.lines.b.WriteString(strings.TrimSuffix(w.mark+" ", " "))
			if len(bytes.TrimSpace(line)) > 0 {
				w.lines.b.WriteByte(' ')
			}
		}
		w.lines.b.Write(line)
		w.start = bytes.HasSuffix(line, []byte("\n"))
	}
	return len(p), nil
}

// The first healthy address is used, and the error for a wrong address explains the mistake.
func TestClusterUsesFirstHealthyAddress(t *testing.T) {
	nobody := freeAddresses(t, 1)[0]
	clients := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"resourceType":"OperationOutcome","issue":[{"diagnostics":%q}]}`, edge.NoSuchPath)
	}))
	defer clients.Close()
	deaf := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer deaf.Close()
	stage := openStage(t, newFakeCluster(t, 1, "leeds"))
	starting := openAdmin(t, slog.New(slog.DiscardHandler))
	for _, test := range []struct {
		admin  string
		status int
		want   string
	}{
		{nobody + "," + stage.admin.Address(), 0, "healthy"},
		{starting.Address() + "," + stage.admin.Address(), 0, "healthy"},
		{nobody + "," + starting.Address(), cli.ExitFailed, "the node is starting"},
		{nobody, cli.ExitFailed, "refused): check that the node is up"},
		{clients.Listener.Addr().String(), cli.ExitFailed, "is a node's port for clients"},
		{deaf.Listener.Addr().String(), cli.ExitFailed, "did not answer as a node's admin port does (EOF)"},
		{"nowhere", cli.ExitUsage, "is not host:port"},
		{"", cli.ExitUsage, "--admin: names no address"},
	} {
		p := newTestProgram()
		status := p.Run(t.Context(), []string{"cluster", "status", "--admin", test.admin})
		if text := p.out.String() + p.err.String(); status != test.status || !strings.Contains(text, test.want) {
			t.Errorf("%s: %d, %s", test.admin, status, text)
		}
	}
}

// The cluster API works on a node that is not ready and may never be.
func TestClusterAPIWorksBeforeNodeIsReady(t *testing.T) {
	address := freeAddresses(t, 1)[0]
	call := func(command ...string) string {
		operator := newTestProgram("VERTEBRA_ADMIN=" + address)
		operator.Run(t.Context(), command)
		return operator.out.String() + operator.err.String()
	}
	p := newTestProgram()
	p.StartNode = func(_ context.Context, _ node.Settings, with node.Deps) (*node.Running, error) {
		if text := call("cluster", "status"); !strings.Contains(text, "the node is starting") {
			t.Errorf("before there is a node: %s", text)
		}
		if text := call("mailbox", "list"); !strings.Contains(text, "the node is starting") {
			t.Errorf("a call to its services, before there is a node: %s", text)
		}
		with.Attach(newFakeCluster(t, 1, "leeds"))
		if text := call("cluster", "status"); !strings.Contains(text, "as n1 sees it: healthy") {
			t.Errorf("before it is ready: %s", text)
		}
		return nil, fmt.Errorf("no majority")
	}
	if status := p.Run(t.Context(), []string{"dev", "--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", address}); status != cli.ExitFailed {
		t.Errorf("status %d: %s", status, p.err.String())
	}
}

// A request that may have arrived is not retried at the next address, where it could restart a drain that has since
// been cancelled.
func TestClusterDoesNotCallTwice(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	dying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // pass the health probe
			fmt.Fprint(w, "{}")
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler) // drop the connection without a response
	}))
	defer dying.Close()
	p := newTestProgram()
	status := p.Run(t.Context(), []string{"cluster", "drain", "n1", "--admin", dying.Listener.Addr().String() + "," + stage.admin.Address()})
	if status != cli.ExitFailed || len(stage.cluster.requests) > 0 {
		t.Errorf("status %d, asked %q: %s", status, stage.cluster.requests, p.err.String())
	}
}
