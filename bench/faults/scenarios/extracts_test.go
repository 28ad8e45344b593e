package scenarios

import (
	"testing"
	"time"

	"vertebra/bench/faults"
	"vertebra/lab/testenv"
)

// TestExtracts runs exports on three real nodes during writes, opt-outs and a kill.
func TestExtracts(t *testing.T) {
	t.Parallel()
	c := faults.Default(binary.Path(t))
	c.Shards, c.Dir = 2, t.TempDir()
	// The clients keep their rate however slow the nodes are, so high rates would overload a busy machine for ever.
	run := ExtractRun{People: testenv.Size(200, 1000), Writes: testenv.Size(50, 100), Reads: 20, Steady: time.Second}
	r, err := Extracts(t.Context(), c, run)
	most := run.People * 85 / 100
	if err != nil || len(r.Findings) > 0 || r.Resources < most || r.Released+r.OptedOut < most || r.ReadsBefore == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestAnInstantHasNothingThatCameAfterWhatItLacks(t *testing.T) {
	for has, want := range map[[2]bool]int{{true, false}: 0, {true, true}: 0, {false, true}: 1} {
		var b extractBench
		moment := instant{0, 10}
		moment.heed(change{1, 2}, has[0])
		moment.heed(change{3, 4}, has[1])
		if b.judgeInstant(moment); len(b.list()) != want {
			t.Errorf("%v: %v", has, b.list())
		}
	}
}
