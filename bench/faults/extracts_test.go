package faults

import (
	"testing"
	"time"
)

// TestExtracts takes extracts of three real nodes beside writes and opt-outs, and through a kill.
func TestExtracts(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes")
	}
	c := Default(builtBinary(t))
	c.Shards, c.Dir = 2, t.TempDir()
	r, err := Extracts(t.Context(), c, ExtractRun{People: 1000, Writes: 200, Steady: time.Second})
	if err != nil || len(r.Findings) > 0 || r.Resources < 900 || r.Released < 900 || r.ReadsBefore == 0 {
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
