package jobs

import (
	"reflect"
	"testing"
)

// The loops are notified once work is visible, even under continuous writes.
func TestPendingWork(t *testing.T) {
	var all pendingWork
	all.add(work{index: 1, timers: writtenTimers{low: never}})
	if _, any := all.take(9); any {
		t.Error("no work was taken for some")
	}
	all.add(work{index: 2, timers: writtenTimers{low: 50}})
	all.add(work{index: 3, timers: writtenTimers{low: never}, events: true})
	all.add(work{index: 4, timers: writtenTimers{low: 40}})
	for _, step := range []struct {
		visible uint64
		seen    work
	}{{1, work{}}, {2, work{2, writtenTimers{low: 50}, false}}, {3, work{}}, {4, work{4, writtenTimers{low: 40}, true}}, {9, work{}}} {
		if seen, any := all.take(step.visible); !reflect.DeepEqual(seen, step.seen) || any != (step.seen.index != 0) {
			t.Errorf("at %d: %v", step.visible, seen)
		}
	}
}
