package harness

import (
	"context"
	"fmt"
	"time"

	"vertebra/bench/outcome"
	"vertebra/consensus/pacing"
)

// RunGenerator waits for g.StartAt, calls measure, and returns the results even if that fails. If g is one of several
// generators, the results have what [outcome.Merge] needs, and their timeline omits the wait.
func (s *Stage) RunGenerator(ctx context.Context, g outcome.Generator, measure func() error) (outcome.Run, error) {
	if wait := time.Until(g.StartAt); wait > 0 {
		s.plan.OnProgress(fmt.Sprintf("ready; starting in %v", wait.Round(time.Second)))
		pacing.Sleep(ctx, wait)
	}
	waited, err := time.Since(s.began).Truncate(time.Second), ctx.Err()
	if err == nil {
		err = measure()
	}
	r := s.Run()
	if g.Count > 1 {
		g.Origin, g.StoppedEarly = s.began.Add(waited).UTC(), err != nil
		if time.Now().Before(g.StartAt) { // the wait was interrupted
			g.Origin = g.StartAt
		}
		r = r.Shift(-int(waited.Seconds()))
		r.Generator = &g
	}
	return r, err
}
