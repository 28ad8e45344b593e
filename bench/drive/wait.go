package drive

import (
	"context"
	"time"

	"vertebra/lab/alarm"
)

// WaitUntil waits for a planned arrival, and returns the error of ctx if that ends first. It never returns early, and on
// Linux it is more punctual than a timer alone.
func WaitUntil(ctx context.Context, due time.Time) error {
	var a alarm.Alarm
	defer a.Close()
	return waitUntil(ctx, &a, due)
}

// waitUntil is like [WaitUntil], and costs less in a loop.
func waitUntil(ctx context.Context, a *alarm.Alarm, due time.Time) error {
	early := time.Until(due)
	if early <= 0 {
		return nil
	}
	timer := time.NewTimer(early)
	defer timer.Stop()
	a.Set(early)
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
