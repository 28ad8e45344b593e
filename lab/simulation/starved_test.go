package simulation

import (
	"runtime/metrics"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A run has two limits in real time: the campaign's patience, and stallsFor. A machine that is busy with other work can
// make a sound run reach either, so both also consider the CPU time that the run was given.

// isStarved reports whether a run ended only because it was not given enough CPU time. The watchdog ends a run that is
// blocked, so one that reaches the end of the campaign's patience has had work to do all along.
func isStarved(output string, cpu, patience time.Duration) bool {
	return strings.Contains(output, "panic: test timed out after") && cpu < patience/2
}

// isStuck reports whether simulated time, which has stood still for at least stallsFor, will never move again. Since it
// last moved, the process has used cpu. busy counts the goroutines that can run, apart from the watchdog.
func isStuck(cpu time.Duration, busy uint64) bool { return busy == 0 || cpu >= stallsFor/2 }

// otherBusyGoroutines returns the number of goroutines that are running or could be, apart from the caller.
func otherBusyGoroutines() uint64 {
	samples := []metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(samples)
	return max(samples[0].Value.Uint64()+samples[1].Value.Uint64(), 1) - 1
}

// cpuTime returns the CPU time that the process has used.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func TestStarvationIsNoFinding(t *testing.T) {
	const timedOut = "panic: test timed out after 15m0s\n"
	for _, c := range []struct {
		output string
		cpu    time.Duration
		want   bool
	}{
		{timedOut, time.Minute, true},
		{timedOut, 14 * time.Minute, false},
		{"panic: simulated time stands still\n", time.Second, false},
	} {
		if got := isStarved(c.output, c.cpu, 15*time.Minute); got != c.want {
			t.Errorf("%+v: starved is %v", c, got)
		}
	}
	for name, c := range map[string]struct {
		cpu  time.Duration
		busy uint64
		want bool
	}{"blocked": {0, 0, true}, "spinning": {stallsFor, 1, true}, "starved": {time.Second, 1, false}} {
		if got := isStuck(c.cpu, c.busy); got != c.want {
			t.Errorf("%s: stuck is %v", name, got)
		}
	}
}
