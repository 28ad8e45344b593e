package system

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"vertebra/cmd/vertebra/cli"
	"vertebra/lab/testenv"
)

// TestPagesInABrowser exercises every page and action in headless Chromium, with axe-core; see
// testdata/browser/pages.js.
func TestPagesInABrowser(t *testing.T) {
	testenv.RequireLong(t)
	folder := filepath.Join("testdata", "browser")
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no chromium in PATH")
	}
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("there is no Node.js in PATH")
	}
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil {
		t.Skip("playwright-core and axe-core are not installed: npm ci --prefix lab/system/" + folder)
	}
	report := reportOfFailedRun(t)
	node := startSandbox(t, builtBinary(t), 4, "--patients", "100", "--shards", "4", "--slow-request", "1us")
	fillForPages(t, node)
	ctx := t.Context()
	if deadline, bounded := t.Deadline(); bounded { // leave time to print the script's output
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-20*time.Second))
		defer cancel()
	}
	script := exec.CommandContext(ctx, "node", "--test-reporter", "spec", "pages.js")
	script.Cancel = func() error { return script.Process.Signal(os.Interrupt) } // which closes Chromium too
	script.Dir, script.WaitDelay = folder, 10*time.Second
	script.Env = append(os.Environ(), "CHROMIUM="+chromium, "CLIENTS="+node.base(), "ADMIN=http://"+node.admin,
		"REPORT="+report)
	out, err := script.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// reportOfFailedRun runs a short benchmark that kills its only node, and returns the path of its HTML report.
func reportOfFailedRun(t *testing.T) string {
	t.Helper()
	report := filepath.Join(t.TempDir(), "report.html")
	cmd := exec.CommandContext(t.Context(), builtBinary(t), "bench", "run", "--nodes", "1", "--people", "100",
		"--workload", "demographics", "--rate", "50", "--warm-up", "0s", "--measure", "5s", "--break", "kill:n1:1s:2s",
		"--html", report)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != cli.ExitFindings {
		t.Fatalf("the benchmark did not fail: %v\n%s", err, out)
	}
	return report
}
