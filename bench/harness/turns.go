package harness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/bench/outcome"
)

// Interleaved configures a comparison that alternates between two builds.
type Interleaved struct {
	// Stages is the number of times both builds are started, to average out variation between processes. Each start
	// runs Pairs pairs of turns in alternating order, each of length Turn. Short turns are disturbed less often, and
	// rank tests tolerate those that are.
	Stages, Pairs int
	Turn          time.Duration
}

// Play runs both plans. Each result has one phase per pair, in the same order.
func (i Interleaved) Play(ctx context.Context, old, fresh Plan) (a, b outcome.Run, err error) {
	for range i.Stages {
		if err := i.stage(ctx, [2]Plan{old, fresh}, [2]*outcome.Run{&a, &b}); err != nil {
			return a, b, err
		}
	}
	return a, b, nil
}

// stage starts both, plays their turns and adds these to the runs.
func (i Interleaved) stage(ctx context.Context, plans [2]Plan, runs [2]*outcome.Run) (err error) {
	var stages [2]*Stage
	for k, p := range plans {
		if stages[k], err = Prepare(ctx, p); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stages[k].Close()) }()
	}
	for pair := range i.Pairs {
		for k := range stages {
			stage := stages[(k+pair)%2]
			stage.measure = i.Turn
			if _, err := stage.runPhase(ctx, fmt.Sprintf("turn %d", pair+1), stage.plan.Rate, pair == 0); err != nil {
				return err
			}
		}
	}
	for k, stage := range stages {
		seen, to := stage.Run(), runs[k]
		if to.Phases == nil {
			to.Environment, to.Settings = seen.Environment, seen.Settings
			to.Settings.Measure = i.Turn.Seconds()
		}
		to.Phases, to.Findings = append(to.Phases, seen.Phases...), append(to.Findings, seen.Findings...)
	}
	return nil
}
