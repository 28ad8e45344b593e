package outcome

import (
	"fmt"
	"slices"
	"time"
)

// Median returns the median of a few figures, such as one for each turn, or 0 if there are none. For an even count it
// is the mean of the middle two.
func Median[T ~int64 | ~float64](values []T) T {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// HistogramOf returns a histogram of the given latencies.
func HistogramOf(latencies []time.Duration) Histogram {
	h := NewHistogram()
	for _, d := range latencies {
		h.Record(d)
	}
	return h
}

// Rounded returns the value at a percentile to the nearest 10 µs.
func (h Histogram) Rounded(percentile float64) time.Duration {
	return h.At(percentile).Round(10 * time.Microsecond)
}

// Describe formats the value at a percentile, or returns a dash if h has too few values to support it.
func (h Histogram) Describe(percentile float64) string {
	return Describe(h.At(percentile), percentile, h.Count())
}

// Describe formats a percentile of count values to the nearest 10 µs, or returns a dash if they are too few.
func Describe(value time.Duration, percentile float64, count int64) string {
	if !Supports(count, percentile) {
		return "-"
	}
	return value.Round(10 * time.Microsecond).String()
}

// Summary describes the distribution in one line.
func (h Histogram) Summary() string {
	return fmt.Sprintf("%d requests, p50 %s, p99 %s, max %v", h.Count(), h.Describe(50), h.Describe(99), h.Rounded(100))
}
