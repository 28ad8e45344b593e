package harness

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/bench"
	"vertebra/bench/outcome"
	"vertebra/consensus/pacing"
)

// Generators become ready at different times, start at 30 s, calibrate for a second, and then measure for 20 s.
func TestGeneratorsStartTogetherAndKeepPartialResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		generators := []struct{ ready, stopped time.Duration }{
			{0, time.Hour},
			{17 * time.Second, time.Hour},
			{0, 38 * time.Second},
			{0, 30100 * time.Millisecond}, // while calibrating
			{0, 10 * time.Second},         // while waiting
			{40 * time.Second, time.Hour},
		}
		start, runs := time.Now().Add(30*time.Second), make([]outcome.Run, len(generators))
		var wg sync.WaitGroup
		for i, times := range generators {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), times.stopped)
				defer cancel()
				pacing.Sleep(ctx, times.ready)
				plan := Plan{Measure: 20 * time.Second, Load: bench.LoadSettings{Generator: i, Generators: len(runs)}}
				s := pausingStage(plan, time.Hour)
				s.began, s.samples, s.clients = time.Now(), &samples{servers: s.servers}, s.clients[:1]
				g := outcome.Generator{Index: i, Count: len(runs), StartAt: start}
				runs[i], _ = s.RunGenerator(ctx, g, func() error {
					if _, err := s.Calibrate(ctx, 0.1, time.Second); err != nil {
						return err
					}
					return s.RunTurns(ctx, 1)
				})
			})
		}
		wg.Wait()
		for _, r := range runs[:3] {
			if !r.Generator.Origin.Equal(start) || r.Phases[0].Began != 1 || r.Timeline.Operations[0].Count[0] == 0 {
				t.Errorf("%s started at %v, and measured from second %v", r.Generator, r.Generator.Origin, r.Phases[0].Began)
			}
		}
		merged, err := outcome.Merge(runs)
		if err != nil {
			t.Fatal(err)
		}
		want := []string{
			"generator 2 stopped early, after 7 s", "generator 3 stopped early, after 0 s",
			"generator 4 stopped early, after 0 s", "generator 5 started 10 s late",
		}
		if got := merged[0].GeneratorProblems(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if began := merged[0].Parts[0].Phases[0].Began; began != 1 {
			t.Errorf("the merged measurement begins at second %v, want 1", began)
		}
	})
}
