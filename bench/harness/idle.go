package harness

import (
	"context"
	"fmt"
	"time"

	"vertebra/bench/meter"
)

// Servers are idle once each has used less than restShare of a core for restSeconds. The wait ends after restMost.
const (
	restShare   = 0.15
	restSeconds = 2
	restMost    = 3 * time.Minute
)

// awaitIdle waits for the compactions and index merges that follow a load, which would otherwise be charged to the workload.
// It returns immediately if CPU time is unavailable.
func awaitIdle(ctx context.Context, servers []meter.Server, said func(string)) error {
	began, second := time.Now(), time.NewTicker(time.Second)
	defer second.Stop()
	last := make([]time.Duration, len(servers))
	for quiet := -1; ; { // the first reading is the baseline
		busy := false
		for i, server := range servers {
			used, known := server.CPU()
			if !known {
				return nil
			}
			busy = busy || (used-last[i]).Seconds() > restShare
			last[i] = used
		}
		if quiet++; busy {
			quiet = 0
		}
		if quiet == restSeconds {
			return nil
		}
		if time.Since(began) > restMost {
			said(fmt.Sprintf("the nodes are still busy with what was loaded after %v", restMost))
			return nil
		}
		select {
		case <-second.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
