package system

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/cmd/vertebra/cli"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// TestPagesInABrowser exercises every page and action in headless Chromium, with axe-core; see
// testdata/browser/pages.js.
func TestPagesInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	report := reportOfFailedRun(t)
	node := startSandbox(t, builtBinary(t), 4, "--patients", "100", "--shards", "4", "--slow-request", "1us")
	fillForPages(t, node)
	runBrowserScript(t, "pages.js", "CHROMIUM="+chromium, "CLIENTS="+node.base(), "ADMIN=http://"+node.admin, "REPORT="+report)
}

// TestAPIPageInABrowser sends every example through the API page's own script; see testdata/browser/api_page.js.
func TestAPIPageInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	node := startProcess(t, builtBinary(t), "dev")
	runBrowserScript(t, "api_page.js", "CHROMIUM="+chromium, "CLIENTS="+node.base())
}

func TestRecordsInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	node := startProcess(t, builtBinary(t), "dev", "--patients", "3")
	runBrowserScript(t, "records.js", "CHROMIUM="+chromium, "CLIENTS="+node.base(), "ADMIN=http://"+node.admin)
}

func TestFactsInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	runBrowserScript(t, "facts.js", "CHROMIUM="+chromium, "CLIENTS="+node.base(), "ADMIN=http://"+node.admin)
}

func TestConsoleInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	node := startSandbox(t, builtBinary(t), 3, "--patients", "0", "--slow-request", "1us")
	runBrowserScript(t, "console.js", "CHROMIUM="+chromium, "CLIENTS="+node.base(), "ADMIN=http://"+node.admin)
}

func TestBackOfficeOutageInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	node := startSandbox(t, builtBinary(t), 5, "--patients", "0", "--shards", "5")
	slots := map[fhir.Number]record.Slot{}
	for candidate := 9996100000; len(slots) < 100; candidate++ {
		if number, valid := fhir.ParseNumber(strconv.Itoa(candidate)); valid {
			slots[number] = record.Subject(number).Slot()
		}
	}
	runBrowserScript(t, "office_outage.js", "CHROMIUM="+chromium, "CLIENTS="+node.base(), "ADMIN=http://"+node.admin,
		"SLOTS="+string(resultOf(json.Marshal(slots)).must(t)))
}

var browserFolder = filepath.Join("testdata", "browser")

// requireBrowser returns the path of Chromium. It skips the test unless the browser's scripts can run.
func requireBrowser(t *testing.T) string {
	t.Helper()
	testenv.RequireLong(t)
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no chromium in PATH")
	}
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("there is no Node.js in PATH")
	}
	if _, err := os.Stat(filepath.Join(browserFolder, "node_modules")); err != nil {
		t.Skip("playwright-core and axe-core are not installed: npm ci --prefix lab/system/" + browserFolder)
	}
	return chromium
}

// runBrowserScript runs the tests in a script, with further environment variables.
func runBrowserScript(t *testing.T, name string, env ...string) {
	t.Helper()
	ctx := t.Context()
	if deadline, bounded := t.Deadline(); bounded { // leave time to print the script's output
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-20*time.Second))
		defer cancel()
	}
	script := exec.CommandContext(ctx, "node", "--test-reporter", "spec", name)
	script.Cancel = func() error { return script.Process.Signal(os.Interrupt) } // which closes Chromium too
	script.Dir, script.WaitDelay = browserFolder, 10*time.Second
	script.Env = append(os.Environ(), env...)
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
		"--check-targets", "--p99-reads", "20s", "--p99-writes", "20s", "--html", report)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != cli.ExitFindings {
		t.Fatalf("the benchmark did not fail: %v\n%s", err, out)
	}
	return report
}
