package main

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
	"github.com/spf13/pflag"

	"vertebra/api/server/edge"
	"vertebra/cluster/placement"
)

var rewriteTranscripts = flag.Bool("rewrite", false, "write what the cluster commands print into their transcripts")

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
	admin   *adminServer
}

func openStage(t *testing.T, cluster *fakeCluster) *clusterStage {
	admin := openAdmin(t, slog.New(slog.DiscardHandler))
	admin.cluster.attach(cluster)
	return &clusterStage{cluster, admin}
}

func openAdmin(t *testing.T, log *slog.Logger) *adminServer {
	t.Helper()
	admin, err := startAdmin("127.0.0.1:0", nil, prometheus.NewRegistry(), func() error { return nil }, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := admin.stop(context.Background()); err != nil {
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
	p := newTestProgram("VERTEBRA_ADMIN="+s.admin.address(), "VERTEBRA_FORCE=true", "VERTEBRA_LOST=true")
	p.stdin, p.stdout, p.stderr = strings.NewReader(stdin), printed.marked("|"), printed.marked("2|")
	status := p.run(t.Context(), args)
	text := strings.ReplaceAll(printed.b.String(), s.admin.address(), "ADMIN")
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

// A removed replica may be replaced on the same node between two polls. That must be distinguished from a stale status
// that predates the move.
func TestMoveGoalWithReplacedReplica(t *testing.T) {
	reached := moveGoal(placement.Move{ID: 1, Shard: 1, Remove: placement.Server{Node: "n2", Incarnation: "a"}})
	look := func(configured uint64) waitProgress {
		return reached(placement.Status{Shards: []placement.ShardStatus{{
			Shard:    placement.Shard{ID: 1, Configured: configured},
			Replicas: []placement.ReplicaStatus{{Node: "n1", Role: placement.Voter}, {Node: "n2", Role: placement.Voter}},
		}}})
	}
	if seen := look(0); seen.done {
		t.Errorf("before it began: %+v", seen)
	}
	if seen := look(7); !seen.done {
		t.Errorf("%+v", seen)
	}
}

// The first healthy address is used, and the error for a wrong address explains the mistake.
func TestClusterAsksTheFirstThatAnswers(t *testing.T) {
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
		{nobody + "," + stage.admin.address(), 0, "healthy"},
		{starting.address() + "," + stage.admin.address(), 0, "healthy"},
		{nobody + "," + starting.address(), exitFailed, "the node is starting"},
		{nobody, exitFailed, "refused): check that the node is up"},
		{clients.Listener.Addr().String(), exitFailed, "is a node's port for clients"},
		{deaf.Listener.Addr().String(), exitFailed, "did not answer as a node's admin port does (EOF)"},
		{"nowhere", exitUsage, "is not host:port"},
		{"", exitUsage, "--admin: names no address"},
	} {
		p := newTestProgram()
		status := p.run(t.Context(), []string{"cluster", "status", "--admin", test.admin})
		if text := p.out.String() + p.err.String(); status != test.status || !strings.Contains(text, test.want) {
			t.Errorf("%s: %d, %s", test.admin, status, text)
		}
	}
}

// The flag takes precedence over the variable, and unrelated variables are ignored.
func TestClusterAdminAddress(t *testing.T) {
	for _, test := range []struct {
		flags   []string
		environ []string
		want    string
	}{
		{nil, nil, "127.0.0.1:7070"},
		{nil, []string{"VERTEBRA_ADMINS=a:1", "VERTEBRA_ADMIN=", "ADMIN=b:1"}, "127.0.0.1:7070"},
		{nil, []string{"VERTEBRA_ADMIN=c:1,d:1"}, "c:1 d:1"},
		{nil, []string{"VERTEBRA_ADMIN=c:1", "VERTEBRA_OPERATOR_ADMIN=d:1,e:1"}, "d:1 e:1"},
		{[]string{"--admin", "e:1"}, []string{"VERTEBRA_ADMIN=c:1"}, "e:1"},
	} {
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		o := &operator{program: &program{environ: test.environ}}
		o.flags(flags)
		if err := flags.Parse(test.flags); err != nil {
			t.Fatal(err)
		}
		client, err := o.dial(clusterPrefix)
		if err != nil || strings.Join(client.addresses, " ") != test.want {
			t.Errorf("%v %v: %v, %v", test.flags, test.environ, client, err)
		}
	}
}

// The cluster API works on a node that is not ready and may never be.
func TestClusterIsAskedBeforeTheNodeIsReady(t *testing.T) {
	address := freeAddresses(t, 1)[0]
	ask := func(command ...string) string {
		operator := newTestProgram("VERTEBRA_ADMIN=" + address)
		operator.run(t.Context(), command)
		return operator.out.String() + operator.err.String()
	}
	p := newTestProgram()
	p.startNode = func(_ context.Context, _ settings, with nodeDeps) (*runningNode, error) {
		if text := ask("cluster", "status"); !strings.Contains(text, "the node is starting") {
			t.Errorf("before there is a node: %s", text)
		}
		if text := ask("mailbox", "list"); !strings.Contains(text, "the node is starting") {
			t.Errorf("a call to its services, before there is a node: %s", text)
		}
		with.attach(newFakeCluster(t, 1, "leeds"))
		if text := ask("cluster", "status"); !strings.Contains(text, "as n1 sees it: healthy") {
			t.Errorf("before it is ready: %s", text)
		}
		return nil, fmt.Errorf("no majority")
	}
	if status := p.run(t.Context(), []string{"dev", "--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", address}); status != exitFailed {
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
	status := p.run(t.Context(), []string{"cluster", "drain", "n1", "--admin", dying.Listener.Addr().String() + "," + stage.admin.address()})
	if status != exitFailed || len(stage.cluster.asked) > 0 {
		t.Errorf("status %d, asked %q: %s", status, stage.cluster.asked, p.err.String())
	}
}
