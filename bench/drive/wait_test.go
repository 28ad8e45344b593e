package drive

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/bench/outcome"
)

func TestWaitUntil(t *testing.T) {
	for _, test := range []struct {
		due, want time.Duration
		err       error
	}{
		{-time.Second, 0, nil},
		{150 * time.Microsecond, 150 * time.Microsecond, nil},
		{time.Hour, time.Minute, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			err := WaitUntil(ctx, began.Add(test.due))
			if got := time.Since(began); got != test.want || !errors.Is(err, test.err) {
				t.Errorf("due in %v: returned %v after %v, want %v after %v", test.due, err, got, test.err, test.want)
			}
		})
	}
}

// BenchmarkLateness waits for 100 arrivals a second.
func BenchmarkLateness(b *testing.B) {
	for name, waitUntil := range map[string]func(context.Context, time.Time) error{
		"alarm": WaitUntil,
		"timer": func(ctx context.Context, due time.Time) error { return wait(ctx, time.Until(due)) },
	} {
		b.Run(name, func(b *testing.B) {
			lateness := outcome.NewHistogram()
			for b.Loop() {
				due := time.Now().Add(rand.N(20 * time.Millisecond))
				if err := waitUntil(b.Context(), due); err != nil {
					b.Fatal(err)
				}
				lateness.Record(time.Since(due))
			}
			b.ReportMetric(float64(lateness.At(50).Microseconds()), "p50-µs")
			b.ReportMetric(float64(lateness.At(99).Microseconds()), "p99-µs")
		})
	}
}
