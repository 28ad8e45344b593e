package scenarios

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

const (
	// centreWriteRate is the writes per second in each data centre.
	centreWriteRate = 40
	// faultyCentre has the leaders when a fault begins.
	faultyCentre = "dc1"
	// remeasureTime is how long the transport remembers a shorter round trip.
	remeasureTime = 4 * time.Second
)

// centreFaults lists the faults of the leaders' data centre, during which every node gets requests.
func centreFaults() []string { return []string{"detour", "flap", "cut"} }

// IsolationFaults lists the faults that Isolation can measure.
func IsolationFaults() (kinds []string) {
	for _, w := range faultWorks() {
		kinds = append(kinds, w.kind)
	}
	return kinds
}

func faultWorks() (all []isolationWork) {
	for _, kind := range centreFaults() {
		inject := func(b *isolationBench, ctx context.Context) (int, error) {
			err := b.lab.InjectFault(ctx, faults.FaultSpec{What: kind, Target: faultyCentre, For: b.run.For})
			return 1, errors.Join(err, ctx.Err())
		}
		all = append(all, isolationWork{kind, "faults", nil, inject})
	}
	for _, f := range detourFaults() {
		all = append(all, isolationWork{f.kind, "faults", nil, f.inject})
	}
	return all
}

// writesBeside sends writes to every data centre, if there are several, for as long as work runs. They come from an
// application of their own, so that they do not share the queue of a flood.
func (b *isolationBench) writesBeside(ctx context.Context, work func() error) (writes []outcome.RequestSummary, err error) {
	if !b.run.Across {
		return nil, work()
	}
	writes, rate := make([]outcome.RequestSummary, len(dataCentres)), float64(centreWriteRate)
	if b.fault != nil {
		writes, rate = writes[:1], detourWriteRate
	}
	during(ctx, func() { err = work() }, func(running context.Context) {
		var loops sync.WaitGroup
		for k := range writes { // node k is in data centre k
			write := func(int) int { return b.clients.write(ctx, k, "steady") }
			loops.Go(func() { writes[k] = offer(running, rate, ^b.lab.Config.Seed-uint64(k), write) })
		}
		loops.Wait()
	})
	return writes, err
}

// separate adds the delays between the data centres, and waits until the leaders have gathered in the central one.
func (b *isolationBench) separate(ctx context.Context) error {
	wait := adaptTime
	if b.fault != nil {
		wait = remeasureTime
		if err := b.lab.GatherLeaders(ctx, faultyCentre); err != nil {
			return err
		}
	}
	if err := b.lab.SetLinks(ThreeCentres()); err != nil {
		return err
	}
	if err := faults.Sleep(ctx, wait); err != nil {
		return err
	}
	if err := b.lab.WaitHealthy(ctx, faults.ReadyTimeout); err != nil {
		return err
	}
	_, err := b.readsBeside(ctx, func() error { return faults.Sleep(ctx, time.Second) }) // the nodes obtain their leases
	return err
}

// centreFigures returns the tails in each data centre. when completes their names.
func centreFigures(r outcome.Readings, when string) (all []isolationFigure) {
	for _, c := range r.Centres {
		all = append(all,
			isolationFigure{fmt.Sprintf("%s reads %s, p99 ms", c.Centre, when), c.Reads.Tail(), false},
			isolationFigure{fmt.Sprintf("%s searches %s, p99 ms", c.Centre, when), c.Searches.Tail(), false},
			isolationFigure{fmt.Sprintf("%s writes %s, p99 ms", c.Centre, when), c.Writes.Tail(), false},
			isolationFigure{fmt.Sprintf("%s writes %s, not served", c.Centre, when), float64(c.Writes.Unserved()), true})
	}
	return all
}
