package engine

import "time"

// minReported is the least work that step reports.
const minReported = 200 * time.Microsecond

// workTimer measures the work of one goroutine for Options.Spend.
type workTimer struct {
	spend func(time.Duration)
	since time.Time
	steps uint
}

func startWork(spend func(time.Duration)) *workTimer {
	return &workTimer{spend: spend, since: time.Now()}
}

// step marks a point at which the work may pause. Steps can be shorter than reading the clock, so most skip that.
func (w *workTimer) step() {
	if w.steps++; w.steps%16 == 0 && time.Since(w.since) >= minReported {
		w.report()
	}
}

// report reports the work since the last report.
func (w *workTimer) report() {
	w.spend(time.Since(w.since))
	w.since = time.Now()
}
