package slowlog

import (
	"fmt"
	"runtime/metrics"
	"time"
)

// Runtime describes what Go's runtime did during a period. It may explain unaccounted time, but does not measure it.
type Runtime struct {
	// SchedulerLatency is the 99th percentile of goroutines' waits for a core, in the period's worst second.
	SchedulerLatency Millis `json:"schedulerLatencyMs"`
	// Collections is the number of garbage collections that ended, and LongestPause the collector's longest pause.
	Collections  uint64 `json:"gcCycles"`
	LongestPause Millis `json:"gcPauseMs"`
}

// String describes the period on one line.
func (r Runtime) String() string {
	if r.Collections == 0 && r.LongestPause == 0 {
		return fmt.Sprintf("scheduler latency %s, no garbage collection", r.SchedulerLatency)
	}
	return fmt.Sprintf("scheduler latency %s, garbage collections %d, longest pause %s",
		r.SchedulerLatency, r.Collections, r.LongestPause)
}

// reading holds the runtime's cumulative statistics.
type reading struct {
	latencies, pauses *metrics.Float64Histogram
	collections       uint64
}

func readRuntime() reading {
	samples := []metrics.Sample{
		{Name: "/sched/latencies:seconds"}, {Name: "/sched/pauses/total/gc:seconds"}, {Name: "/gc/cycles/total:gc-cycles"},
	}
	metrics.Read(samples)
	return reading{samples[0].Value.Float64Histogram(), samples[1].Value.Float64Histogram(), samples[2].Value.Uint64()}
}

// since describes the period since an earlier reading.
func (r reading) since(before reading) Runtime {
	return Runtime{
		SchedulerLatency: quantile(before.latencies, r.latencies, 0.99),
		Collections:      r.collections - before.collections,
		LongestPause:     quantile(before.pauses, r.pauses, 1),
	}
}

// quantile returns a quantile of the samples that a histogram of seconds has gained, rounded down to its bucket.
func quantile(before, after *metrics.Float64Histogram, q float64) Millis {
	var total, seen uint64
	for i, n := range after.Counts {
		total += n - before.Counts[i]
	}
	for i, n := range after.Counts {
		seen += n - before.Counts[i]
		if seen > 0 && float64(seen) >= q*float64(total) {
			return MillisOf(time.Duration(max(after.Buckets[i], 0) * float64(time.Second)))
		}
	}
	return 0
}

// period is the time between two readings.
type period struct {
	Runtime
	ended time.Time
}

// during combines the periods in which a request ran. The request must have ended in the last one.
func during(r *Request, periods []period) (all Runtime) {
	began := r.Ended.Add(-time.Duration(r.Took * Millis(time.Millisecond)))
	for i := len(periods) - 1; i >= 0 && !periods[i].ended.Before(began); i-- {
		all.SchedulerLatency = max(all.SchedulerLatency, periods[i].SchedulerLatency)
		all.Collections += periods[i].Collections
		all.LongestPause = max(all.LongestPause, periods[i].LongestPause)
	}
	return all
}
