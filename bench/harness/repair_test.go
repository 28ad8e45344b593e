package harness

import (
	"strings"
	"testing"
	"time"

	"vertebra/bench/faults"
)

func TestRepairReport(t *testing.T) {
	usual, failing := phase(2*time.Millisecond, 90*time.Millisecond, 0, 0), phase(4*time.Millisecond, time.Millisecond, 1, 3)
	usual.Rate = 300
	steps := RepairResults{
		{Name: stepUsual, Seconds: 30, Clients: &usual},
		{Name: stepPlainCopy, Seconds: 2, DiskBytes: 1000 << 20},
		{Name: stepCatchUp, Seconds: 4, Missed: 36_000, ReceivedBytes: 18 << 20, Clients: &usual},
		{Program: "old", Name: stepCatchUp, Seconds: 1, Copied: true},
		{Name: stepReplacement, Seconds: 40, Pacing: faults.Pacing{CopyRate: 32, BulkShare: 0.2}, DiskBytes: 1000 << 20, Clients: &failing},
		{Name: stepReplacement, Seconds: 10, DiskBytes: 1000 << 20, NodeCPU: 8, SourcesCPU: 6},
		{Name: stepSearches, Seconds: 25, NodeCPU: 20, Clients: &usual},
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
		"| it is replaced, at the default settings | 10.0 | - | 1,000 | 100 MiB/s | - | - | - | 8.00 | 6.00 |",
		"| it serves every search | 25.0 | - | - | - | 2.00 | 90.0 | 0 | 20.0 | - |",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &text)
		}
	}
	if wrong := steps.Wrong(); !strings.Contains(wrong, "5 in the step") || steps[:4].Wrong() != "" {
		t.Errorf("only the first replacement has failures: %q", wrong)
	}
}
