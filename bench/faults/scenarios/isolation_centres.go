package scenarios

import (
	"context"
	"fmt"
	"time"

	"vertebra/bench/faults"
)

// CentreReadings describes the reads and exact searches in one data centre.
type CentreReadings struct {
	Centre   string         `json:"centre"`
	Reads    RequestSummary `json:"reads"`
	Searches RequestSummary `json:"searches"`
}

// separate adds the delays between the data centres, and waits until the leaders have gathered in the central one.
func (b *isolationBench) separate(ctx context.Context) error {
	if err := b.lab.SetLinks(ThreeCentres()); err != nil {
		return err
	}
	if err := faults.Sleep(ctx, adaptTime); err != nil {
		return err
	}
	if err := b.lab.WaitHealthy(ctx, faults.ReadyTimeout); err != nil {
		return err
	}
	_, err := b.readsBeside(ctx, func() error { return faults.Sleep(ctx, time.Second) }) // the nodes obtain their leases
	return err
}

// centreFigures returns the tails in each data centre. when completes their names.
func (r Readings) centreFigures(when string) (all []isolationFigure) {
	for _, c := range r.Centres {
		all = append(all,
			isolationFigure{fmt.Sprintf("%s reads %s, p99 ms", c.Centre, when), c.Reads.tail(), false},
			isolationFigure{fmt.Sprintf("%s searches %s, p99 ms", c.Centre, when), c.Searches.tail(), false})
	}
	return all
}
