package scenarios

import (
	"strings"
	"testing"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

func TestReportsOmitUnsupportedPercentiles(t *testing.T) {
	turn := func(reads int) IsolationTurn {
		return IsolationTurn{Kind: kindLoad, Beside: outcome.Readings{RequestSummary: outcome.RequestSummary{Succeeded: reads, P99: time.Millisecond}}}
	}
	few, enough := faults.Latency{Count: 499, P99: 1}, faults.Latency{Count: 500, P99: 2}
	for want, report := range map[string]faults.Report{
		"reads beside, p99 ms 1.00":       IsolationTurns{turn(500)},
		"reads beside, p99 ms -":          IsolationTurns{turn(500), turn(499), turn(500)},
		"2.00 ms during (1.0x)":           ExportResult{before: enough, during: enough},
		"- ms before, 2.00 ms during (-)": ExportResult{before: few, during: enough},
		"p99 <= 1s":                       EventResult{P99: time.Second, timed: 500},
		"p50 <= 1s, p99 <= -":             EventResult{P50: time.Second, P99: time.Second, timed: 499},
	} {
		var text strings.Builder
		if err := report.WriteText(&text); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(strings.Join(strings.Fields(text.String()), " "), want) {
			t.Errorf("the report lacks %q:\n%s", want, &text)
		}
	}
}
