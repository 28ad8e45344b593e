package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/lab/testenv"
)

// The guide's first two commands need no cluster. They become small closed loops, which every machine can sustain,
// with a target that none can meet.
func TestBenchmarkingGuideStartsItsOwnNodes(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	for i, want := range []struct {
		status int
		output string
	}{
		{0, "add --check-targets"},
		{3, `(?s)shares: patient-read [6-9]\d\.\d%, patient-update .*the run missed the p99 targets`},
	} {
		command := strings.ReplaceAll(guideBlocks(t, "benchmarking.md", "sh")[i], "\\\n", "") +
			" --nodes 1 --people 100 --rate 0 --warm-up 0s --measure 1s --turns 1 --p99-reads 1ns"
		cmd := exec.CommandContext(t.Context(), builtBinary(t), strings.Fields(command)[1:]...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want.status || !regexp.MustCompile(want.output).Match(out) {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}

// The guide's later commands run against a strict TLS node that checks prescribers, with the keys of the production guide.
// Those of one block run concurrently. They use few patients and short closed loops, so that the machine's speed does
// not matter.
func TestBenchmarkingGuide(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary, dir, n := builtBinary(t), newGuideTrial(t).dir, newSecureNode(t, "n1")
	serveProcess(t, binary, n, "--bootstrap-expect", "1", "--certs", filepath.Join(dir, "certs"), "--access", "strict")
	n.awaitReady(t)

	// With a prescriber whom the node does not trust, the profile is still good for reads.
	first, target := benchNode{dir: dir}, " --profile DIR/profile.json --certs DIR/certs --http "+n.http
	runIn(t, dir, "bash", "-c", "umask 077; "+binary+" certs dev --prescribers --out other --nodes n1; cat other/prescriber.* >signer.pem")
	first.command(t, 0, "repeat the command with --prescriber", "bench prepare --people 16 --prescriber DIR/signer.pem --admin "+n.admin+target)
	first.command(t, 0, " 0 failed", "bench run --workload reads --clients 1 --warm-up 0s --turns 1 --measure 1ns"+target)

	guide := string(resultOf(os.ReadFile("../../docs/guides/benchmarking.md")).must(t))
	_, guide, _ = strings.Cut(guide, "## Prepare a deployed cluster")
	if err := os.Remove(filepath.Join(dir, "profile.json")); err != nil {
		t.Fatal(err)
	}
	for _, block := range shellPattern.FindAllStringSubmatch(guide, -1) {
		// Without --allow-remote, an address that is not replaced here is rejected.
		commands := strings.NewReplacer("\\\n", "", "--allow-remote", "", "100000", "64",
			"n1.example:8080", n.http, "n2.example:8080", n.http, "n1.example:9090", n.grpc, "n1.example:7070", n.admin,
			"2030-01-31T09:00:00Z", time.Now().Format(time.RFC3339)).Replace(block[1])
		var wg sync.WaitGroup
		for _, command := range regexp.MustCompile(`(?m)^vertebra .*`).FindAllString(commands, -1) {
			if strings.HasPrefix(command, "vertebra bench run") {
				command += " --clients 2 --capacity-share 0 --warm-up 0s --measure 500ms --turns 2"
				command = strings.Replace(command, "--control-rate", "--http-version 2 --control-rate", 1)
			}
			wg.Go(func() {
				cmd := exec.CommandContext(t.Context(), binary, strings.Fields(command)[1:]...)
				cmd.Dir = dir
				out, err := cmd.CombinedOutput()
				failed := err != nil && !strings.HasSuffix(string(out), " s late\n")
				if failed || strings.Contains(string(out), "trial prescription") {
					t.Errorf("%s: %v\n%s", command, err, out)
				}
			})
		}
		wg.Wait()
	}
	report := string(resultOf(os.ReadFile(filepath.Join(dir, "report.html"))).must(t))
	for _, want := range []string{"<td>generator 0 (leeds)</td>", "<td>generator 1 (london)</td>", "HTTP/2 with TLS"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report has no %s", want)
		}
	}
}
