package scenarios

import (
	"testing"
	"time"

	"vertebra/bench/faults"
	"vertebra/lab/testenv"
)

// TestExports runs exports on three real nodes during writes, opt-outs and a kill.
func TestExports(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	c := faults.Default(binary.Path(t))
	c.Shards, c.Dir = 2, t.TempDir()
	// The clients keep their rate however slow the nodes are, so high rates would overload a busy machine for ever.
	run := ExportRun{People: 1000, Writes: 100, Reads: 20, Steady: time.Second}
	r, err := Exports(t.Context(), c, run)
	most := run.People * 85 / 100
	if err != nil || len(r.Findings) > 0 || r.Resources < most || r.Released+r.OptedOut < most || r.ReadsBefore == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestSnapshotBounds(t *testing.T) {
	for has, want := range map[[2]bool]int{{true, false}: 0, {true, true}: 0, {false, true}: 1} {
		var b exportBench
		moment := snapshotBounds{0, 10}
		moment.narrow(change{1, 2}, has[0])
		moment.narrow(change{3, 4}, has[1])
		b.checkBounds(moment)
		if len(b.list()) != want {
			t.Errorf("%v: %v", has, b.list())
		}
	}
}
