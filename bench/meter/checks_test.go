package meter

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchChecks(t *testing.T) {
	// The checks run from second 20 to second 40, or from second 10 if only timers show them.
	backlog := func(second float64) float64 { return min(max(40-second, 0), 20) }
	for name, test := range map[string]struct {
		state       func(second float64) checkState
		start, done float64
	}{
		"backlog":      {func(s float64) checkState { return checkState{backlog: backlog(s), hasBacklog: true} }, 21, 41},
		"timers":       {func(s float64) checkState { return checkState{timers: 50 * min(max(s-10, 0), 30)} }, 11, 42},
		"stuck":        {func(float64) checkState { return checkState{backlog: 1, hasBacklog: true} }, 0, 0},
		"unresponsive": {func(float64) checkState { return checkState{failed: true} }, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, start, done := time.Now(), 0.0, 0.0
			now := func() float64 { return time.Since(began).Seconds() }
			if watchChecks(t.Context(), time.Minute, func() checkState { return test.state(now()) }, func() { start = now() }) {
				done = now()
			}
			if start != test.start || done != test.done {
				t.Errorf("%s: started at %v and done at %v, want %v and %v", name, start, done, test.start, test.done)
			}
		})
	}
}
