package meter

import (
	"context"
	"sync"
	"time"

	"vertebra/consensus/pacing"
)

// AwaitDuplicateChecks waits until nodes have checked the patients that were just loaded for duplicates. It reports
// false if patience ran out or ctx ended first.
func AwaitDuplicateChecks(ctx context.Context, nodes []Server, patience time.Duration) bool {
	return WatchDuplicateChecks(ctx, nodes, patience, func() {})
}

// WatchDuplicateChecks is like [AwaitDuplicateChecks], and calls started once when it sees the checks make progress.
func WatchDuplicateChecks(ctx context.Context, nodes []Server, patience time.Duration, started func()) bool {
	return watchChecks(ctx, patience, func() (s checkState) {
		for _, node := range nodes {
			figures, err := node.metrics(ctx)
			backlog, found := figures[metricCheckBacklog]
			s.backlog, s.timers = s.backlog+backlog, s.timers+figures.Sum(metricTimers)
			s.hasBacklog, s.failed = s.hasBacklog || found, s.failed || err != nil
		}
		return s
	}, started)
}

const (
	metricCheckBacklog = `vertebra_background_backlog_items{kind="quality"}`
	metricTimers       = "vertebra_cluster_timer_lateness_seconds_count"
)

// checkState is what the metrics of all nodes show of the duplicate checks.
type checkState struct {
	backlog, timers float64
	// hasBacklog is false for releases that do not report the backlog. failed means that a node did not respond.
	hasBacklog, failed bool
}

// watchChecks polls until the backlog stays empty. Without that metric it relies on timers: the checks begin within
// firstWait of a load and then run dozens a second, whereas an idle cluster runs hardly any.
func watchChecks(ctx context.Context, patience time.Duration, read func() checkState, started func()) bool {
	const firstWait, fewTimers, quietPolls = 15 * time.Second, 5, 2
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	started = sync.OnceFunc(started)
	for began, before, quiet := time.Now(), read(), 0; quiet < quietPolls; {
		if !pacing.Sleep(ctx, time.Second) {
			return false
		}
		now := read()
		progress := now.backlog < before.backlog || now.timers-before.timers >= fewTimers
		if progress {
			started()
		}
		remaining := now.backlog > 0 || !now.hasBacklog && progress
		quiet++
		if remaining || now.failed || time.Since(began) <= firstWait {
			quiet = 0
		}
		before = now
	}
	return ctx.Err() == nil
}

// Timers returns the number of timers that the nodes have run. A node that does not respond counts as none.
func Timers(ctx context.Context, nodes []Server) (total float64) {
	for _, node := range nodes {
		figures, _ := node.metrics(ctx)
		total += figures.Sum(metricTimers)
	}
	return total
}
