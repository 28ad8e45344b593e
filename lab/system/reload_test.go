package system

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Both the reload command and SIGHUP change a running node's log level.
func TestReloadOfAProcess(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.yaml")
	write := func(text string) {
		if err := os.WriteFile(file, []byte("node-id: n1\ndc: leeds\nshards: 1\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("log-level: error")
	node := startProcess(t, builtBinary(t), "serve", "--config", file, "--data", t.TempDir())
	reload := func(want int, wantText string) {
		t.Helper()
		p := newTestProgram()
		if status := p.Run(t.Context(), []string{"cluster", "reload", "--admin", node.admin}); status != want || !strings.Contains(p.out.String()+p.err.String(), wantText) {
			t.Fatalf("status %d: %s%s", status, p.out.String(), p.err.String())
		}
	}
	reload(0, "n1: no setting has changed")
	write("log-level: loud")
	reload(1, "n1: settings stay as they were: --log-level")
	if strings.Contains(node.log.String(), "level=INFO") {
		t.Fatal(node.log.String())
	}
	write("log-level: info\ncopy-rate: 4\nread-leases: false")
	reload(0, "n1: copy-rate: 0 -> 4\nn1: log-level: error -> info\nn1: waits for a restart: read-leases\n")
	write("log-level: info\ndecline-leases: true")
	reload(0, "n1: decline-leases: false -> true\n")
	p := newTestProgram()
	p.Run(t.Context(), []string{"cluster", "status", "--admin", node.admin})
	if !strings.Contains(p.out.String(), "read leases are declined by n1") {
		t.Errorf("the status does not show the setting: %s%s", p.out.String(), p.err.String())
	}
	write("log-level: info\naudit-local: 1h")
	if err := node.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	awaitLong(t, "the signal is logged", func() bool { return strings.Contains(node.log.String(), `level=INFO msg="SIGHUP: reloaded`) })
	if !strings.Contains(node.log.String(), "audit-local: 24h0m0s -> 1h0m0s") {
		t.Error(node.log.String())
	}
}
