package benchcmd

import (
	"errors"
	"fmt"
	"io"

	"vertebra/bench/harness"
	"vertebra/bench/outcome"
	"vertebra/cmd/vertebra/cli"
)

// checkTargets returns an error if a run with --check-targets missed one. It writes any other verdict to notes.
func (s *runSettings) checkTargets(notes io.Writer, phases []outcome.Phase) error {
	if s.Search { // it has applied the targets, and exceeds them on purpose
		return nil
	}
	if !s.CheckTargets {
		if s.hasTarget {
			fmt.Fprintln(notes, "note: the p99 targets were not checked; add --check-targets to fail a run that misses them")
		}
		return nil
	}
	if len(s.Steps) == 0 { // turns are samples of one measurement
		whole := outcome.Phase{Name: "the run"}
		for _, turn := range phases {
			whole.Operations = append(whole.Operations, turn.Operations...)
			whole.Unsent += turn.Unsent
		}
		phases = []outcome.Phase{whole}
	}
	objective := harness.Objective{Reads: s.Reads, Writes: s.Writes}
	targets := fmt.Sprintf("the p99 targets of %v for reads and %v for writes", s.Reads, s.Writes)
	var missed []error
	for _, phase := range phases {
		if met, why := objective.Met(phase); !met {
			missed = append(missed, fmt.Errorf("%s missed %s: %s", phase.Name, targets, why))
		}
	}
	if len(missed) > 0 {
		return &cli.StatusError{Status: cli.ExitFindings, Err: errors.Join(missed...)}
	}
	fmt.Fprintln(notes, "the run met", targets)
	return nil
}
