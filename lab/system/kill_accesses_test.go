package system

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc/metadata"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/lab/testenv"
)

// TestAuditLogSurvivesKill9 kills a node during HTTP reads, streamed reads and creates. Every response that a client
// received must appear exactly once in the audit log, and later in the shards. audit verify must pass, and then detect
// one changed byte.
func TestAuditLogSurvivesKill9(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary, data := builtBinary(t), t.TempDir()
	responded := &completedRequests{http: map[string]bool{}, streams: map[string]int{}}
	ledger := &killLedger{made: people.New(7), names: rand.New(rand.NewPCG(7, 11))}
	p := startServe(t, binary, data)
	for range testenv.Size(1, 2) {
		load := startAccessLoad(t, p, responded, ledger)
		load.waitFor(testenv.Size[int64](100, 300))
		p.Kill()
		load.workers.Wait()
		p = startServe(t, binary, data)
	}
	export := responded.waitShipped(t, p)
	file := filepath.Join(t.TempDir(), "export.ndjson")
	if err := os.WriteFile(file, export, 0o600); err != nil {
		t.Fatal(err)
	}
	verify := func(status int, arguments ...string) string {
		t.Helper()
		command := exec.Command(binary, append([]string{"audit", "verify"}, arguments...)...)
		out, _ := command.CombinedOutput()
		if got := command.ProcessState.ExitCode(); got != status {
			t.Errorf("verify %v: status %d\n%s", arguments, got, out)
		}
		return string(out)
	}
	verify(0, "--from", file)
	verify(0, "--data", data, "--ask", "--admin", p.admin)
	if _, err := p.stop(); err != nil {
		t.Errorf("SIGTERM: %v", err)
	}
	t.Log(verify(0, "--data", data))
	segments, err := filepath.Glob(filepath.Join(data, auditdir.Name, "*.audit"))
	if err != nil || len(segments) == 0 {
		t.Fatal(err, segments)
	}
	text, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(text, []byte("kill-test")) {
		t.Error("the log says who")
	}
	text[len(text)/2] ^= 1
	if err := os.WriteFile(segments[0], text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out := verify(3, "--data", data); !strings.Contains(out, "segment 1, byte ") {
		t.Errorf("the line is not named: %s", out)
	}
}

// completedRequests records the responses that clients received.
type completedRequests struct {
	mu sync.Mutex
	// http is the set of request IDs, and streams holds the number of results of each stream.
	http    map[string]bool
	streams map[string]int
}

// accessLoad is the workload that runs while the node is killed.
type accessLoad struct {
	t         *testing.T
	process   *process
	client    *killClient
	responded *completedRequests
	counts    [3]atomic.Int64 // reads, stream results and creates
	workers   sync.WaitGroup
}

func startAccessLoad(t *testing.T, p *process, responded *completedRequests, ledger *killLedger) *accessLoad {
	l := &accessLoad{t: t, process: p, client: newKillClient(t, p), responded: responded}
	number := string(ledger.made.Number(1))
	for range 4 {
		l.workers.Go(func() {
			for l.call(0, &killWrite{method: http.MethodGet, path: "/Patient/" + number, id: uuid.NewString()}) {
			}
		})
	}
	l.workers.Go(func() {
		for l.call(2, ledger.newborn()) {
		}
	})
	l.workers.Go(func() { l.stream(number) })
	return l
}

// call sends one HTTP request and reports whether it got a response.
func (l *accessLoad) call(kind int, w *killWrite) bool {
	resp, err := l.client.send(w)
	if err != nil {
		return false
	}
	if resp.status == http.StatusServiceUnavailable {
		return true // a request in progress during the kill may fail this way
	}
	l.responded.mu.Lock()
	l.responded.http[w.id] = true
	l.responded.mu.Unlock()
	l.counts[kind].Add(1)
	return true
}

// stream reads a patient in batches under one request ID until the node dies.
func (l *accessLoad) stream(number string) {
	id := uuid.NewString()
	stream, err := l.client.locator.Stream(metadata.AppendToOutgoingContext(l.client.ctx, "x-request-id", id))
	if err != nil {
		return
	}
	batch := &vertebrav1.StreamRequest{}
	for range 20 {
		batch.Operations = append(batch.Operations, &vertebrav1.Operation{Operation: &vertebrav1.Operation_Get{Get: &vertebrav1.Selection{NhsNumber: number}}})
	}
	for stream.Send(batch) == nil {
		resp, err := stream.Recv()
		if err != nil {
			return
		}
		l.responded.mu.Lock()
		l.responded.streams[id] += len(resp.GetResults())
		l.responded.mu.Unlock()
		l.counts[1].Add(int64(len(resp.GetResults())))
	}
}

// waitFor waits for the given number of responses of each kind.
func (l *accessLoad) waitFor(some int64) {
	l.t.Helper()
	awaitLong(l.t, "requests of each kind are answered", func() bool {
		l.process.checkRunning()
		return l.counts[0].Load() >= some && l.counts[1].Load() >= some && l.counts[2].Load() >= some/20
	})
}

// waitShipped exports the audit log until it has every completed request, and checks for duplicates.
func (a *completedRequests) waitShipped(t *testing.T, p *process) []byte {
	t.Helper()
	var export []byte
	awaitLong(t, "every answered request is in the shards' audit log", func() bool {
		export = exportAccesses(t, p)
		missing, twice := a.compare(export)
		if len(twice) > 0 {
			t.Fatalf("in the shards twice: %v", twice[:min(3, len(twice))])
		}
		return len(missing) == 0
	})
	t.Logf("%d calls, %d streams: all are in the shards once", len(a.http), len(a.streams))
	return export
}

func exportAccesses(t *testing.T, p *process) []byte {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+p.admin+"/admin/v1/accesses", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range gatewayHeaders() {
		request.Header.Set(name, value)
	}
	request.Header.Set("NHSD-Scopes", "vertebra:audit")
	resp, err := plainClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%d %v %s", resp.StatusCode, err, text)
	}
	return text
}

// compare returns the completed requests that are missing from an export or duplicated in it. An access that spans
// shards has one line per shard, all with the same ID.
func (a *completedRequests) compare(export []byte) (missing, twice []string) {
	lines := map[string]bool{}
	events := map[string][]string{} // ids of events by request id
	for line := range bytes.Lines(export) {
		id := gjson.GetBytes(line, "id").Str
		if id == "" {
			continue
		}
		name := id + fmt.Sprint(gjson.GetBytes(line, "entity.#.what.identifier.value"))
		if lines[name] {
			twice = append(twice, name)
		}
		lines[name] = true
		for _, request := range gjson.GetBytes(line, "entity.#.detail.0.valueString").Array() {
			if !slices.Contains(events[request.Str], id) {
				events[request.Str] = append(events[request.Str], id)
			}
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for id := range a.http {
		switch len(events[id]) {
		case 0:
			missing = append(missing, id)
		case 1:
		default:
			twice = append(twice, id)
		}
	}
	for id, results := range a.streams {
		if len(events[id]) < results {
			missing = append(missing, id)
		}
	}
	return missing, twice
}
