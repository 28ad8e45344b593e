package system

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
)

// The commands that dev prints work when pasted, and SIGTERM leaves no files behind.
func TestDevStarts(t *testing.T) {
	t.Parallel()
	binary := builtBinary(t)
	for access, lines := range map[string]int{node.AccessSandbox: 3, node.AccessStrict: 2} { // the third is not a curl command
		t.Run(access, func(t *testing.T) { devStarts(t, lines, binary, "dev", "--access", access) })
	}
}

func devStarts(t *testing.T, lines int, binary string, arguments ...string) {
	began := time.Now()
	p := startProcess(t, binary, arguments...)
	t.Logf("ready after %v", time.Since(began).Round(time.Millisecond))
	// The commands are printed before the node is ready, but the pipe may delay them.
	awaitLong(t, "what to try", func() bool { return len(printedCommands(p.out.String())) >= lines })
	commands := printedCommands(p.out.String())
	if len(commands) != lines {
		t.Fatalf("%d lines to try, want %d:\n%s", len(commands), lines, p.out.String())
	}
	if _, err := exec.LookPath("curl"); err != nil {
		t.Log("no curl here: the printed lines are not run")
		commands = nil
	}
	for _, line := range commands {
		out, err := exec.Command("sh", "-c", line).Output()
		if status, _, _ := strings.Cut(string(out), "\r\n"); err != nil || status != "HTTP/1.1 200 OK" {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}
	took, err := p.stop()
	if err != nil {
		t.Errorf("SIGTERM: %v after %v", err, took)
	}
	t.Logf("ended after %v", took.Round(time.Millisecond))
	if left, err := os.ReadDir(p.temp); err != nil || len(left) > 0 {
		t.Errorf("left in the temporary folder: %v %v", left, err)
	}
}

// Only dev serves the sandbox API.
func TestServeHasNoSandbox(t *testing.T) {
	t.Parallel()
	binary := builtBinary(t)
	open := startProcess(t, binary, "dev", "--patients", "0")
	if got := sandboxStatus(t, open.base()); got != http.StatusOK {
		t.Errorf("dev answers %d, so the other half of this test proves nothing", got)
	}
	closed := startServe(t, binary, t.TempDir())
	if got := sandboxStatus(t, closed.base()); got < 400 || got > 499 {
		t.Errorf("serve answers %d", got)
	}
	// A DNS rebinding request to a gateway-mode node.
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, closed.base()+"/personal-demographics/FHIR/R4/Patient", nil)
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(closed.http)
	request.Host = "page.example:" + port
	response, err := plainClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("a page of another name is answered %d", response.StatusCode)
	}
}

// Checking or starting a node in a data directory that is in use gives a clear error.
func TestDataDirectoryInUse(t *testing.T) {
	t.Parallel()
	binary, data := builtBinary(t), t.TempDir()
	startServe(t, binary, data)
	for _, arguments := range [][]string{
		{"check"},
		{"recover"},
		{"serve", "--node-id", "n1", "--dc", "dc1", "--access", "gateway", "--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0"},
	} {
		out, err := exec.Command(binary, append(arguments, "--data", data)...).CombinedOutput()
		if err == nil || !strings.HasSuffix(string(out), ": storage: another process has the folder open: "+data+"\n") {
			t.Errorf("%s: %v\n%s", arguments[0], err, out)
		}
	}
}

// startServe starts a standalone node in the data directory.
func startServe(t *testing.T, binary, data string, more ...string) *process {
	t.Helper()
	ports := freeAddresses(t, 2)
	return startProcess(t, binary, append([]string{"serve", "--node-id", "n1", "--dc", "dc1", "--data", data, "--shards", "2", "--replicas", "1",
		"--bootstrap-expect", "1", "--access", "gateway", "--peer", ports[0], "--gossip", ports[1]}, more...)...)
}

func sandboxStatus(t *testing.T, base string) int {
	t.Helper()
	response, err := plainClient.Post(base+"/sandbox/v1/seed", "application/json", strings.NewReader(`{"seed":{"patients":["`+servecmd.SeedNumber+`"]}}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

// A node whose data directory is deleted exits with a status that prevents a restart, without flooding its log.
func TestNodeExitsWithoutDataDirectory(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	p := startServe(t, builtBinary(t), data)
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	p.awaitExit()
	log := p.log.String()
	if status := p.ExitCode(); status != cli.ExitUsage || !strings.Contains(log, "data folder was deleted") || len(log) > 64<<10 {
		t.Errorf("status %d, %d bytes logged, the last: %s", status, len(log), log[max(0, len(log)-1000):])
	}
}

// A node exits even if its disk is hung.
func TestNodeExitsWithHungDisk(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	faults := filepath.Join(t.TempDir(), "faults.json")
	set := func(text string) {
		if err := os.WriteFile(faults, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	set("{}")
	p := startServe(t, builtBinary(t), t.TempDir(), "--lab-disk", faults)
	set(`{"fsyncDelay": "1h"}`)
	awaitLong(t, "a disk that hangs", func() bool { return strings.Contains(p.log.String(), "fsync_delay=1h") })
	if after, err := p.stop(); err == nil {
		t.Errorf("ended after %v: %v", after, err)
	}
	if log := p.log.String(); !strings.Contains(log, node.ErrNotClosed.Error()) {
		t.Errorf("the last of its log: %s", log[max(0, len(log)-1000):])
	}
}
