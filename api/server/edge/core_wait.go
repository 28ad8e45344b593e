package edge

import (
	runtimemetrics "runtime/metrics"
	"slices"
	"time"
)

// coreWait measures the Go scheduler's latency. It is not safe for concurrent use.
type coreWait struct {
	sample []runtimemetrics.Sample
	before []uint64
}

// CoreWait returns a function that reports the 90th percentile of scheduling latency since its previous call.
func CoreWait() func() time.Duration { return newCoreWait().since }

func newCoreWait() *coreWait {
	w := &coreWait{sample: []runtimemetrics.Sample{{Name: "/sched/latencies:seconds"}}}
	w.since()
	return w
}

// waitShare selects the percentile: one wait in this many is longer.
const waitShare = 10

// since returns the 90th percentile of the waits since its last call, rounded down to the runtime's resolution. It
// returns 0 if there were none.
func (w *coreWait) since() time.Duration {
	runtimemetrics.Read(w.sample)
	if w.sample[0].Value.Kind() != runtimemetrics.KindFloat64Histogram {
		return 0 // the runtime does not support the metric
	}
	return w.observe(w.sample[0].Value.Float64Histogram())
}

// observe returns the long wait among the samples that were added to the cumulative histogram h since the last call.
func (w *coreWait) observe(h *runtimemetrics.Float64Histogram) time.Duration {
	counts := slices.Clone(h.Counts)
	for i := range min(len(w.before), len(counts)) {
		counts[i] -= w.before[i]
	}
	w.before = append(w.before[:0], h.Counts...)
	return longWait(counts, h.Buckets)
}

// longWait is the lower bound of the bucket that the longest waits begin in.
// Bucket i holds the waits from buckets[i] up to buckets[i+1], in seconds.
func longWait(counts []uint64, buckets []float64) time.Duration {
	var total, longer uint64
	for _, n := range counts {
		total += n
	}
	for i := len(counts) - 1; i > 0; i-- {
		if longer += counts[i]; longer > total/waitShare {
			return time.Duration(max(buckets[i], 0) * float64(time.Second))
		}
	}
	return 0
}
