package service

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestParallelForCompletesAPrefix(t *testing.T) {
	for cost, want := range map[time.Duration]int{0: 100, 300 * time.Millisecond: 16, time.Hour: 4} {
		synctest.Test(t, func(t *testing.T) {
			called := make([]bool, 100)
			done, err := ParallelFor(t.Context(), time.Second, len(called), 4, func(ctx context.Context, i int) error {
				called[i] = true
				return Pause(ctx, cost)
			})
			if err != nil || done != want || slices.Contains(called[:done], false) || slices.Contains(called[done:], true) {
				t.Errorf("at %v each, %d are done, want %d; called %v; error %v", cost, done, want, called, err)
			}
		})
	}
}
