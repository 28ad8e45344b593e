package harness

import (
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/lab/testenv"
)

func TestRepairTakesEveryStep(t *testing.T) {
	var binary testenv.Binary
	defer binary.Remove()
	mix, err := bench.LookupMix(bench.SpineDay)
	if err != nil {
		t.Fatal(err)
	}
	lab := faults.Default(binary.Path(t))
	lab.Shards, lab.Dir = 1, t.TempDir()
	const brief = 200 * time.Millisecond
	plan := Plan{
		Lab: lab, WarmUp: brief, Measure: brief, OnProgress: func(line string) { t.Log(line) },
		Load: bench.LoadSettings{Mix: mix, Protocol: bench.HTTP, Clients: 2, People: 40, Seed: 1, Uniform: true},
	}
	pacing := faults.Pacing{CopyRate: 16, BulkShare: 0.5}
	repair := Repair{Plan: plan, Share: 0.25, Away: 5 * brief, Timeout: testenv.HangTimeout, Pacings: []faults.Pacing{pacing}}
	steps, err := repair.Measure(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, s := range steps {
		names = append(names, s.Name)
	}
	if want := []string{stepUsual, stepPlainCopy, stepAway, stepCatchUp, stepReplacement}; !slices.Equal(names, want) {
		t.Fatalf("got the steps %q, want %q", names, want)
	}
	if plain := steps[1]; plain.DiskBytes == 0 {
		t.Error("the plain copy is empty")
	}
	if caughtUp := steps[3]; caughtUp.Copied || caughtUp.ReceivedBytes == 0 || caughtUp.Missed != steps[2].Clients.Successes() {
		t.Errorf("the node must catch up from the log: %+v", caughtUp)
	}
	if replaced := steps[4]; !replaced.Copied || replaced.DiskBytes == 0 || replaced.Pacing != pacing {
		t.Errorf("the node must copy its shard: %+v", replaced)
	}
}

func TestRepairReport(t *testing.T) {
	usual, failing := phase(2*time.Millisecond, 90*time.Millisecond, 0, 0), phase(4*time.Millisecond, time.Millisecond, 1, 3)
	usual.Rate = 300
	steps := RepairResults{
		{Name: stepUsual, Seconds: 30, Clients: &usual},
		{Name: stepPlainCopy, Seconds: 2, DiskBytes: 1000 << 20},
		{Name: stepCatchUp, Seconds: 4, Missed: 36_000, ReceivedBytes: 18 << 20, Clients: &usual},
		{Program: "old", Name: stepCatchUp, Seconds: 1, Copied: true},
		{Name: stepReplacement, Seconds: 40, Pacing: faults.Pacing{CopyRate: 32, BulkShare: 0.2}, DiskBytes: 1000 << 20, Clients: &failing},
	}
	var text strings.Builder
	if err := steps.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"send 300 requests a second",
		"| a plain copy of its files | 2.00 | - | 1,000 | 500 MiB/s | - | - | - |",
		"| it catches up from the log | 4.00 | 18.0 | - | 9,000 missed requests/s | 2.00 | 90.0 | 0 |",
		"| old: it catches up with a copy |",
		"| it is replaced, at a `copy-rate` of 32 and a `bulk-share` of 0.2 | 40.0 | - | 1,000 | 25.0 MiB/s | 4.00 | 1.00 | 5 |",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &text)
		}
	}
	if wrong := steps.Wrong(); !strings.Contains(wrong, "5 in the step") || steps[:4].Wrong() != "" {
		t.Errorf("only the last step has failures: %q", wrong)
	}
}
