package harness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"vertebra/bench"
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
	} else {
		r.Settings.GeneratorCentre = g.DataCentre
	}
	return r, err
}

// locate sets the data centres under which the results of running nodes are reported. If the nodes may be in several,
// each has its own, or its address if that is unknown. Otherwise the generator's location says more.
func (s *Stage) locate(ctx context.Context, targets []bench.Target) {
	centres := make([]string, len(targets))
	for i, t := range targets {
		if centres[i] = t.DataCentre; centres[i] == "" {
			centres[i] = t.DiscoverDataCentre(ctx)
		}
	}
	several := slices.ContainsFunc(centres[1:], func(centre string) bool { return centre == "" || centre != centres[0] })
	for i, centre := range centres {
		name := cmp.Or(s.plan.GeneratorCentre, centre)
		if several {
			name = cmp.Or(centre, targets[i].HTTP)
		}
		targets[i].DataCentre, s.existing[i].DataCentre = name, name
	}
}
