package meter

import (
	"context"
	"time"
)

// AwaitDuplicateChecks waits until nodes have checked the patients that were just loaded for duplicates. It reports
// false if patience ran out or ctx ended first.
//
// The checks begin 15 seconds after a load, and are spread so thinly that a node's CPU use does not show them. But they
// run dozens of timers a second, and an idle cluster runs hardly any.
func AwaitDuplicateChecks(ctx context.Context, nodes []Server, patience time.Duration) bool {
	const firstWait, step, fewTimers = 15 * time.Second, 2 * time.Second, 10
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for wait, before := firstWait, 0.0; ; wait = step {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return false
		}
		timers := Timers(ctx, nodes)
		if wait == step && timers-before < fewTimers {
			return ctx.Err() == nil
		}
		before = timers
	}
}

// Timers returns the number of timers that the nodes have run. A node that does not respond counts as none.
func Timers(ctx context.Context, nodes []Server) (total float64) {
	for _, node := range nodes {
		figures, _ := ReadMetrics(ctx, node.Admin)
		total += figures.Sum("vertebra_cluster_timer_lateness_seconds_count")
	}
	return total
}
