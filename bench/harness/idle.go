package harness

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/meter"
)

// Servers are idle once each has used less than restShare of a core for restSeconds, and together less than
// restMachineShare of the machine. The wait ends after restMost.
const (
	restShare        = 0.15
	restMachineShare = 0.75
	restSeconds      = 2
	restMost         = 3 * time.Minute
)

// areBusy reports whether servers are at work, given the cores that each uses. The total matters because many busy
// servers on a small machine each get less than restShare.
func areBusy(used []float64, cores int) bool {
	total := 0.0
	for _, share := range used {
		if share > restShare {
			return true
		}
		total += share
	}
	return total > restMachineShare*float64(cores)
}

// awaitIdle waits for the compactions and index merges that follow a load, which would otherwise be charged to the workload.
// It returns immediately if CPU time is unavailable.
func awaitIdle(ctx context.Context, servers []meter.Server, report func(string)) error {
	began, second := time.Now(), time.NewTicker(time.Second)
	defer second.Stop()
	last, shares := make([]time.Duration, len(servers)), make([]float64, len(servers))
	for quiet := -1; ; { // the first reading is the baseline
		for i, server := range servers {
			used, known := server.CPU()
			if !known {
				return nil
			}
			shares[i] = (used - last[i]).Seconds()
			last[i] = used
		}
		quiet++
		if areBusy(shares, runtime.NumCPU()) {
			quiet = 0
		}
		if quiet == restSeconds {
			return nil
		}
		if time.Since(began) > restMost {
			report(fmt.Sprintf("the nodes are still busy after %v", restMost))
			return nil
		}
		select {
		case <-second.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Drain measures the work that the phases have left behind, such as duplicate checks, indexing and collection. That work
// starts after delays, so Drain first waits for the given time, and then until the servers are idle.
func (s *Stage) Drain(ctx context.Context, wait time.Duration) (err error) {
	used := func() (total time.Duration) {
		for _, server := range s.servers() {
			cpu, local := server.CPU()
			if !local {
				cpu = server.Read(ctx).CPU
			}
			total += cpu
		}
		return total
	}
	deferred, err := deferredCPU(ctx, used, func() error {
		if err := faults.Sleep(ctx, wait); err != nil {
			return err
		}
		return awaitIdle(ctx, s.servers(), s.plan.OnProgress)
	})
	s.run.DeferredCPU = float64(deferred.Microseconds())
	return err
}

// deferredCPU returns the CPU time used during drain, less what idle servers use in that time.
func deferredCPU(ctx context.Context, used func() time.Duration, drain func() error) (time.Duration, error) {
	const idleSample = 5 * time.Second
	began, before := time.Now(), used()
	if err := drain(); err != nil {
		return 0, err
	}
	took, drained := time.Since(began), used()
	if err := faults.Sleep(ctx, idleSample); err != nil {
		return 0, err
	}
	idleCores := float64(used()-drained) / float64(idleSample)
	return max(drained-before-time.Duration(idleCores*float64(took)), 0), nil
}
