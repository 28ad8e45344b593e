package jobs

import "testing"

// The loops are notified once work is visible, even under continuous writes.
func TestPendingWork(t *testing.T) {
	var all pendingWork
	all.add(work{index: 1, due: never})
	if _, any := all.take(9); any {
		t.Error("no work was taken for some")
	}
	all.add(work{index: 2, due: 50})
	all.add(work{index: 3, due: never, events: true})
	all.add(work{index: 4, due: 40})
	for _, step := range []struct {
		visible uint64
		seen    work
	}{{1, work{}}, {2, work{2, 50, false}}, {3, work{}}, {4, work{4, 40, true}}, {9, work{}}} {
		if seen, any := all.take(step.visible); seen != step.seen || any != (step.seen.index != 0) {
			t.Errorf("at %d: %v", step.visible, seen)
		}
	}
}
