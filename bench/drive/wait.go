package drive

import (
	"context"
	"time"
)

// WaitUntil waits for a planned arrival, and returns the error of ctx if that ends first. It never returns early, and on
// Linux it is more punctual than a timer alone.
func WaitUntil(ctx context.Context, due time.Time) error {
	var a alarm
	defer a.close()
	return a.waitUntil(ctx, due)
}

// waitUntil is like [WaitUntil], and costs less in a loop.
func (a *alarm) waitUntil(ctx context.Context, due time.Time) error {
	early := time.Until(due)
	if early <= 0 {
		return nil
	}
	timer := time.NewTimer(early)
	defer timer.Stop()
	a.set(early) // after the timer, which has therefore expired when the alarm fires
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
