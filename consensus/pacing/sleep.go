package pacing

import (
	"context"
	"time"
)

// Clock provides timers.
type Clock interface {
	// After is like time.After.
	After(d time.Duration) <-chan time.Time
}

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool { return await(ctx, time.After(d)) }

// SleepOn is like [Sleep] on the given clock.
func SleepOn(ctx context.Context, clock Clock, d time.Duration) bool {
	return await(ctx, clock.After(d))
}

func await(ctx context.Context, timer <-chan time.Time) bool {
	select {
	case <-timer:
		return true
	case <-ctx.Done():
		return false
	}
}
