package system

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
	"vertebra/cmd/vertebra/benchcmd"
	"vertebra/cmd/vertebra/cli"
	"vertebra/lab/testenv"
)

// Invalid flags are reported by name before any process starts.
func TestBenchRunUsageErrors(t *testing.T) {
	for _, test := range []struct{ arguments, flag string }{
		{"run --workload nothing", "--workload"},
		{"run --client smoke-signals", "--client"},
		{"run --clients 0", "--clients"},
		{"run --rate -1", "--rate"},
		{"run --rate inf", "--rate"},
		{"run --steps 500,2k", "--steps"},
		{"run --capacity-share 2", "--capacity-share"},
		{"run --capacity-share 0.5 --rate 10", "--capacity-share"},
		{"run --people 1", "--people"},
		{"run --batch 0", "--batch"},
		{"run --max-age 100ms", "--max-age"},
		{"run --measure 0s", "--measure"},
		{"run --turns 0", "--turns"},
		{"run --nodes 0", "--nodes"},
		{"run --data-centres 4", "--data-centres"},
		{"run --search", "--search"},
		{"run --apart --nodes 2", "--apart"},
		{"run --break everything", "--break"},
		{"run --http 127.0.0.1:1", "--grpc"},
		{"run --http 192.0.2.1:1 --grpc 127.0.0.1:2", "--http"},
		{"run --http-version 3", "--http-version"},
		{"run --http-version 2", "set --certs"},
		{"run --control-rate -1", "--control-rate"},
		{"run --attempts 11", "--attempts"},
		{"run --profile no-such-file", "--http"},
		{"run --binary no-such-file", "--binary"},
		{"density --people 10", "--people"},
		{"density --dense no-such-file", "--dense"},
		{"density --control doc.go", "line 1 is not a Patient"},
		{"compare --old a", "--old and --new"},
		{"compare --old a --new b --stages 1 --pairs 7", "between 8 and 60"},
		{"gate --limits no-such-file a.json", "--limits"},
	} {
		p := newTestProgram()
		status := p.Run(t.Context(), append([]string{"bench"}, strings.Fields(test.arguments)...))
		if status != cli.ExitUsage || !strings.Contains(p.err.String(), test.flag) {
			t.Errorf("%s: status %d: %s", test.arguments, status, p.err.String())
		}
	}
}

// Both densities use the same NHS numbers, so a read alone would not reveal the wrong population.
func TestBenchRunRejectsAnotherDensity(t *testing.T) {
	address, p := startReads(t, 40), newTestProgram()
	status := p.Run(t.Context(), []string{"bench", "run", "--http", address, "--grpc", address, "--people", "40", "--national-density"})
	if status == 0 || !strings.Contains(p.err.String(), "does not hold these people") {
		t.Errorf("status %d: %s", status, p.err.String())
	}
}

// runFile writes a result file of ten turns with the given CPU cost per read.
func runFile(t *testing.T, name string, cpu float64) string {
	t.Helper()
	run := outcome.Run{Settings: outcome.Settings{System: "vertebra", Workload: "reads", Client: "http", Clients: 4}}
	for i := range 10 {
		h := outcome.NewHistogram()
		for k := range 100 {
			h.Record(time.Duration(cpu*4+float64(k)) * time.Microsecond)
		}
		run.Phases = append(run.Phases, outcome.Phase{Name: "turn", Seconds: 1, Clients: 4,
			Operations: []outcome.Operation{{Name: "patient-read", Kind: outcome.KindRead, Count: 100, Latency: h}},
			Servers:    []outcome.Process{{Name: "n1", CPU: (cpu + float64(i)/10) * 100}}})
	}
	path := filepath.Join(t.TempDir(), name)
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := run.Write(f); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestBenchFiles runs compare, gate and report on result files.
func TestBenchFiles(t *testing.T) {
	same, slower := runFile(t, "a.json", 50), runFile(t, "b.json", 60)
	limits, page := filepath.Join(t.TempDir(), "limits.json"), filepath.Join(t.TempDir(), "page.html")
	if err := os.WriteFile(limits, []byte(`[{"workload":"reads","client":"http","server_cpu_us_per_op":55}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		arguments []string
		status    int
		wantText  string
	}{
		{[]string{"bench", "compare", same, same}, 0, "cannot tell"},
		{[]string{"bench", "compare", same, slower}, cli.ExitFindings, "slower"},
		{[]string{"bench", "compare", slower, same, "--paired"}, 0, "faster"},
		{[]string{"bench", "gate", "--limits", limits, same}, 0, ""},
		{[]string{"bench", "gate", "--limits", limits, same, slower}, cli.ExitFindings, ""},
		{[]string{"bench", "report", "--html", page, same, slower}, 0, "patient-read"},
	} {
		p := newTestProgram()
		if status := p.Run(t.Context(), test.arguments); status != test.status || !strings.Contains(p.out.String(), test.wantText) {
			t.Errorf("%s: status %d, want %d with %q\n%s%s", test.arguments[1], status, test.status, test.wantText, p.out.String(), p.err.String())
		}
	}
	text, err := os.ReadFile(page)
	if err != nil || !strings.Contains(string(text), "<svg") || strings.Contains(string(text), "http://") {
		t.Errorf("the page: %v, %d bytes", err, len(text))
	}
}

// A run with failed operations has a non-zero exit status, even if faults were injected.
func TestBenchRunFailsWithItsOperations(t *testing.T) {
	run := func(wrong, unsent int64) outcome.Run {
		return outcome.Run{
			Phases: []outcome.Phase{
				{Unsent: unsent, Operations: []outcome.Operation{{Count: 10, Errors: map[string]int64{"timeout": wrong}}}},
			},
			Timeline: outcome.Timeline{Operations: []outcome.Series{{Errors: []int64{0, wrong}}}},
		}
	}
	duringFault, steps := run(3, 0), run(0, 7)
	duringFault.Marks, steps.Settings.Steps = []outcome.FaultMarker{{At: 1, Until: 2}}, true
	for _, test := range []struct {
		run      outcome.Run
		wantText string
	}{
		{run(0, 0), ""},
		{run(3, 0), "3 operations failed"},
		{duringFault, "3 operations failed during an injected fault"},
		{run(0, 7), "7 operations could not be sent"},
		{steps, ""},
	} {
		err := benchcmd.RunError(test.run)
		var status *cli.StatusError
		if test.wantText == "" && err != nil || test.wantText != "" && (!errors.As(err, &status) || status.Status != cli.ExitFindings || !strings.Contains(err.Error(), test.wantText)) {
			t.Errorf("%+v: %v, want %q", test.run.Phases, err, test.wantText)
		}
	}
	address := startReads(t, 40)
	p := newTestProgram()
	status := p.Run(t.Context(), []string{"bench", "run", "--http", address, "--grpc", address, "--people", "40", "--clients", "1", "--warm-up", "0s",
		"--turns", "1", "--measure", "100ms", "--rate", "1000000"})
	if status != cli.ExitFindings || !strings.Contains(p.err.String(), "the rate was not sustained") {
		t.Errorf("a rate that nobody holds: status %d, %s%s", status, p.out.String(), p.err.String())
	}
}

func TestBenchRunMeasuresAControl(t *testing.T) {
	binary, address, dir := builtBinary(t), startReads(t, 40), t.TempDir()
	testenv.Eventually(t, "a control request completes within a run", func() bool {
		runIn(t, dir, binary, "bench", "run", "--http", address, "--grpc", address, "--people", "40",
			"--clients", "1", "--warm-up", "0s", "--turns", "1", "--measure", "300ms", "--control-rate", "100",
			"--json", "run.json")
		control := resultOf(outcome.ReadFile(filepath.Join(dir, "run.json"))).must(t).Phases[0].Control
		if control == nil || control.Wrong() > 0 {
			t.Fatalf("control: %+v", control)
		}
		return control.Count > 0
	})
}
