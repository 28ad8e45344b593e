package harness

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"vertebra/bench/drive"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// RunPhase warms up and measures one phase, and adds it to the run. A rate of 0 selects a closed loop.
func (s *Stage) RunPhase(ctx context.Context, name string, rate float64) (outcome.Phase, error) {
	return s.runPhase(ctx, name, rate, true)
}

func (s *Stage) runPhase(ctx context.Context, name string, rate float64, warm bool) (outcome.Phase, error) {
	return s.runInterval(ctx, interval{names: []string{name}, rate: rate, length: s.measure, warm: warm})
}

// RunTurns divides the measurement into phases, with a warm-up before the first only. An open loop keeps one schedule
// throughout, so that arrivals continue during a stall, wherever it falls.
func (s *Stage) RunTurns(ctx context.Context, turns int) error {
	names := make([]string, turns)
	for i := range names {
		names[i] = fmt.Sprintf("turn %d", i+1)
	}
	if s.plan.Rate > 0 {
		_, err := s.runInterval(ctx, interval{names: names, rate: s.plan.Rate, length: s.plan.Measure, warm: true})
		return err
	}
	s.measure = s.plan.Measure / time.Duration(turns)
	for i, name := range names {
		if _, err := s.runPhase(ctx, name, 0, i == 0); err != nil {
			return err
		}
	}
	return nil
}

// Calibrate measures the capacity in a closed loop of length d, and sets the rate of [Stage.RunTurns] to a share of
// it. It returns that rate. The closed loop is not added to the run's phases.
func (s *Stage) Calibrate(ctx context.Context, share float64, d time.Duration) (float64, error) {
	earlier := s.run.Phases
	phase, err := s.runInterval(ctx, interval{names: []string{"capacity"}, length: d, warm: true})
	s.run.Phases = earlier
	if err != nil {
		return 0, err
	}
	if phase.Successes() == 0 {
		return 0, errors.New("harness: cannot measure the capacity: no request succeeded")
	}
	capacity := float64(phase.Latency().Count()) / phase.Seconds // in requests, since an arrival may be a batch
	s.plan.Rate, s.run.Settings.Rate = share*capacity, share*capacity
	s.plan.OnProgress(fmt.Sprintf("capacity %.0f/s with %d failures; offering %.0f/s", capacity, phase.Wrong(), s.plan.Rate))
	return s.plan.Rate, nil
}

// interval describes one uninterrupted run of the clients.
type interval struct {
	// names has an entry for each phase. An operation belongs to the phase in which it completes.
	names  []string
	rate   float64
	length time.Duration
	warm   bool
	// If set, until ends an open loop early.
	until context.Context
}

// runInterval adds the interval's phases to the run, and returns the last. That one also holds the clients' lateness
// and the unsent arrivals.
func (s *Stage) runInterval(ctx context.Context, in interval) (outcome.Phase, error) {
	var observers sync.WaitGroup
	running, stop := context.WithCancel(ctx)
	defer observers.Wait()
	defer stop()
	observers.Go(func() { s.reportProgress(running) })
	observers.Go(func() { s.runControl(running) })
	if s.plan.WarmUp > 0 && in.warm {
		if _, err := drive.Run(ctx, s.clients, s.paced(in.rate, s.plan.WarmUp, true), s.plan.WarmUp); err != nil {
			return outcome.Phase{}, err
		}
	}
	pacing := s.paced(in.rate, in.length, false)
	pacing.Until = in.until
	start := reading{s.read(ctx), ownCPU(), time.Now()}
	end, stopFaults := start.at.Add(in.length), s.startFaults(ctx, start.at)
	s.recorder.Begin()
	s.takeControl() // discards the warm-up
	observers.Go(func() {
		for ; len(in.names) > 1; in.names = in.names[1:] {
			// A stalled server delays a reading, so the remaining phases share the remaining time.
			if left := time.Until(end); left <= 0 || faults.Sleep(running, left/time.Duration(len(in.names))) != nil {
				return
			}
			start = s.endPhase(ctx, in.names[0], in.rate, start)
		}
	})
	stats, err := drive.Run(ctx, s.clients, pacing, in.length)
	stop()
	observers.Wait()
	if err != nil {
		if s.plan.Load.Generators > 1 { // the other generators' results include this load
			s.endPhase(ctx, in.names[0], in.rate, start)
		}
		return outcome.Phase{}, errors.Join(err, stopFaults())
	}
	s.endPhase(ctx, in.names[0], in.rate, start)
	last := &s.run.Phases[len(s.run.Phases)-1]
	if in.rate > 0 {
		last.Lateness = &stats.Lateness
	}
	if stats.Unsent > 0 {
		last.Unsent, last.UnsentWait = stats.Unsent, &stats.UnsentWait
	}
	return *last, stopFaults()
}

// reading holds the cumulative resource usage at the start of a phase.
type reading struct {
	servers   []meter.Usage
	clientCPU time.Duration
	at        time.Time
}

// endPhase adds the phase since start to the run, and returns the start of a phase that follows without a gap.
func (s *Stage) endPhase(ctx context.Context, name string, rate float64, start reading) reading {
	now, operations, control := time.Now(), s.recorder.End(), s.takeControl()
	end := reading{s.read(ctx), ownCPU(), now}
	phase := outcome.Phase{
		Name: name, Began: s.recorder.Since(start.at), Seconds: now.Sub(start.at).Seconds(), Rate: rate,
		Clients: s.plan.Load.Clients, Operations: operations, Control: control,
		ClientCPU: float64(end.clientCPU-start.clientCPU) / float64(time.Microsecond),
	}
	for i, server := range s.servers() {
		phase.Servers = append(phase.Servers, server.Since(start.servers[i], end.servers[i]))
		end.servers[i].CPU = end.servers[i].CPUBefore // requests continue during the scrape, so its time counts
	}
	s.run.Phases = append(s.run.Phases, phase)
	return end
}

const progressEvery = 5 * time.Second

// reportProgress reports the latest results periodically until ctx ends.
func (s *Stage) reportProgress(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.progress:
			now := time.Now()
			succeeded, slowest, failed := s.recorder.Progress(now)
			s.plan.OnProgress(fmt.Sprintf("%3.0f s: %d responses/s, slowest %.1f ms, %d failed so far",
				s.recorder.Since(now), succeeded, slowest/1000, failed))
		}
	}
}
