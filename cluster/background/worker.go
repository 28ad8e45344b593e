package background

import (
	"context"
	"time"
)

const (
	// minStep is the least work that is worth taking the scheduler's lock for.
	minStep = 200 * time.Microsecond
	// maxStep bounds the cost of one step. A longer step has mostly waited for a disk or for another node.
	maxStep = 10 * time.Millisecond
)

// Worker paces a loop by the time that its steps take. Steps take longer when the cores are contended, so a busy
// machine does less background work. A Worker is for one goroutine.
type Worker struct {
	scheduler *Scheduler
	kind      Kind
	since     time.Time
}

// Worker returns a worker whose first step begins now.
func (s *Scheduler) Worker(kind Kind) *Worker {
	return &Worker{scheduler: s, kind: kind, since: time.Now()}
}

// Pace ends a step, and waits if the work is ahead of its share. Steps should take well under a millisecond. It
// returns an error only if ctx has ended.
func (w *Worker) Pace(ctx context.Context) error {
	worked := time.Since(w.since)
	if worked < minStep {
		return context.Cause(ctx)
	}
	err := w.scheduler.Spend(ctx, w.kind, min(worked, maxStep))
	w.since = time.Now()
	return err
}
