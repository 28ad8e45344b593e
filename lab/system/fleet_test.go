package system

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/logs"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/launch"
	"vertebra/lab/testenv"
	"vertebra/lab/wan"
)

// fault sends a fault injection request to a sandbox node.
func fault(t *testing.T, base, body string) (int, string) {
	t.Helper()
	response, err := plainClient.Post(base+"/sandbox/v1/fault", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// readStatus reads a patient through a node and returns the HTTP status.
func readStatus(t *testing.T, base string) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+servecmd.DemographicsPath+"/Patient/"+servecmd.SeedNumber, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("X-Request-ID", "2c9a1f0e-5b7d-4c1e-9a43-8a6f0d2b7e11")
	for name, value := range gatewayHeaders() { // a sandbox ignores these
		request.Header.Set(name, value)
	}
	response, err := plainClient.Do(request)
	if err != nil {
		return 0
	}
	_ = response.Body.Close()
	return response.StatusCode
}

// startSandbox starts a multi-node sandbox on consecutive ports and waits until it is ready.
func startSandbox(t *testing.T, binary string, nodes int, arguments ...string) *process {
	t.Helper()
	arguments = append([]string{"dev", "--nodes", strconv.Itoa(nodes)}, arguments...)
	return startAt(t, binary, freeAddresses(t, nodes)[0], freeAddresses(t, nodes)[0], freeAddresses(t, nodes)[0], arguments...)
}

// A sandbox keeps serving while its nodes are stopped, restarted, partitioned and slowed.
func TestFaults(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary := builtBinary(t)
	p := startSandbox(t, binary, 3, "--patients", "0", "--wan", "uk")
	base := func(k int) string {
		host, port, _ := net.SplitHostPort(p.http)
		n, _ := strconv.Atoi(port)
		return fmt.Sprintf("http://%s:%d", host, n+k)
	}
	if got := sandboxStatus(t, base(0)); got != http.StatusOK {
		t.Fatalf("seed: %d", got)
	}
	must := func(at int, body string) {
		t.Helper()
		if status, text := fault(t, base(at), body); status != http.StatusOK {
			t.Fatalf("%s: %d %s", body, status, text)
		}
	}
	reads := func(k int) bool { return readStatus(t, base(k)) == http.StatusOK }
	for k := range 3 {
		awaitLong(t, fmt.Sprintf("node %d reads", k), func() bool { return reads(k) })
	}

	must(0, `{"node":"n3","kind":"stop"}`)
	if reads(2) {
		t.Error("n3 was stopped and answers")
	}
	awaitLong(t, "two of three read", func() bool { return reads(0) && reads(1) })
	must(1, `{"node":"n3","kind":"start"}`)
	if !launch.Ready(t.Context(), base(2)) {
		t.Error("n3 was started, and is not ready when that is answered")
	}
	awaitLong(t, "n3 reads again", func() bool { return reads(2) })

	must(2, `{"node":"n2","kind":"isolate"}`)
	awaitLong(t, "the others read", func() bool { return reads(0) && reads(2) })
	if reads(1) {
		t.Error("n2 is cut off and reads as if it knew what the others wrote")
	}
	must(1, `{"node":"n2","kind":"heal"}`)
	awaitLong(t, "n2 reads again", func() bool { return reads(1) })

	all := func(rest string) {
		for _, node := range []string{"n1", "n2", "n3"} {
			must(0, `{"node":"`+node+`",`+rest+`}`)
		}
	}
	write := func() int {
		token, err := plainClient.Post(base(0)+"/sandbox/v1/token", "application/json", strings.NewReader(`{"persona":"healthcare-worker"}`))
		if err != nil {
			t.Fatal(err)
		}
		_ = token.Body.Close()
		return token.StatusCode
	}
	all(`"kind":"slow-disk","delay":"PT0.3S"`)
	began := time.Now()
	if status := write(); status != http.StatusOK || time.Since(began) < 300*time.Millisecond {
		t.Errorf("a write on slow disks: %d after %v", status, time.Since(began))
	}
	all(`"kind":"heal"`)
	// A node can be started again even if its disk was too slow for a shutdown.
	must(0, `{"node":"n3","kind":"slow-disk","delay":"PT10M"}`)
	write() // whatever its outcome, it leaves n3 in a sync
	must(0, `{"node":"n3","kind":"stop"}`)
	must(0, `{"node":"n3","kind":"start"}`)
	for body, want := range map[string]int{
		`{"node":"n4","kind":"stop"}`: 400, `{"node":"n1","kind":"start"}`: 400, `{"node":"n1","kind":"slow-disk"}`: 400, `{"node":"n1","kind":"burn"}`: 400,
	} {
		if status, text := fault(t, base(0), body); status != want {
			t.Errorf("%s: %d %s", body, status, text)
		}
	}
	// A node responds before it stops itself, and another node can restart it.
	must(0, `{"node":"n1","kind":"stop"}`)
	awaitLong(t, "n1 is gone", func() bool { return !launch.Ready(t.Context(), base(0)) })
	must(1, `{"node":"n1","kind":"start"}`)
	awaitLong(t, "n1 reads again", func() bool { return reads(0) })
	if took, err := p.stop(); err != nil {
		t.Errorf("SIGTERM: %v after %v", err, took)
	}
}

// A single-node sandbox rejects faults and suggests --nodes.
func TestOneNodeHasNoFaults(t *testing.T) {
	t.Parallel()
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	if status, text := fault(t, p.base(), `{"node":"n1","kind":"stop"}`); status != http.StatusBadRequest || !strings.Contains(text, "--nodes") {
		t.Errorf("%d %s", status, text)
	}
}

// Changes to the --wan file apply at run time and do not heal an isolated node.
func TestFleetFollowsItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wan.json")
	cmdtest.ReplaceFile(t, path, `{}`)
	p := newTestProgram()
	log, err := logs.New(&p.err, "text", "info")
	if err != nil {
		t.Fatal(err)
	}
	s := node.Settings{Nodes: 3, WAN: path, HTTP: "127.0.0.1:0", GRPC: "127.0.0.1:0", Admin: "127.0.0.1:0"}
	f, err := servecmd.NewFleet(&p.Runner, s, log)
	if err != nil {
		t.Fatal(err)
	}
	f.Isolate(f.Nodes[1], true)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- f.Follow(ctx, s) }()
	cmdtest.ReplaceFile(t, path, `{"links":[{"from":"*","to":"*","delay":"5ms"}]}`)
	awaitLong(t, "the delay", func() bool { return f.Network.Link("n1", "n3").Conditions().Delay == 5*time.Millisecond })
	if c := f.Network.Link("n1", "n2").Conditions(); c.Cut != wan.Stall {
		t.Errorf("n2 is no more isolated: %+v", c)
	}
	cmdtest.ReplaceFile(t, path, `{"links":1}`)
	awaitLong(t, "the complaint", func() bool { return strings.Contains(p.err.String(), "cannot reload") })
	if c := f.Network.Link("n1", "n3").Conditions(); c.Delay != 5*time.Millisecond {
		t.Errorf("a bad file changed something: %+v", c)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
