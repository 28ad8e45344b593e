package outcome

import (
	"slices"
	"testing"
	"time"
)

func TestMedian(t *testing.T) {
	for want, values := range map[float64][]float64{0: nil, 2.5: {4, 1}, 3: {9, 1, 3}} {
		if got := Median(values); got != want {
			t.Errorf("%v: got %v, want %v", values, got, want)
		}
	}
}

func TestSummaryOmitsUnsupportedPercentiles(t *testing.T) {
	h := HistogramOf(append(slices.Repeat([]time.Duration{time.Millisecond}, 19), 2*time.Millisecond))
	if got := h.Summary(); got != "20 requests, p50 1ms, p99 -, max 2ms" {
		t.Error(got)
	}
}
