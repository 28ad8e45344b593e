package jobs

import (
	"context"
	"slices"
	"sync"

	"vertebra/cluster/base"
)

// waiters tracks the callers waiting for a leader's background loop to reach a time or log index.
type waiters struct {
	mu      sync.Mutex
	waiting []*waiter
}

// waiter is one waiting caller.
type waiter struct {
	to   int64
	over chan error
}

// Wait calls wake and blocks until the loop reaches to or reports an error. It returns ErrNotLeader if life ends first.
func (d *waiters) Wait(ctx, life context.Context, to int64, wake func()) error {
	one := &waiter{to: to, over: make(chan error, 1)}
	d.mu.Lock()
	d.waiting = append(d.waiting, one)
	d.mu.Unlock()
	wake()
	select {
	case err := <-one.over:
		return err
	case <-ctx.Done():
		d.Release([]*waiter{one}, nil)
		return ctx.Err()
	case <-life.Done():
		return base.ErrNotLeader
	}
}

// Pending returns the current waiters. A pass of the loop that starts afterwards sees everything that they have seen.
func (d *waiters) Pending() []*waiter {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.waiting)
}

// ReleaseUpTo releases the waiters in asked whose target is at or below at.
func (d *waiters) ReleaseUpTo(asked []*waiter, at int64) {
	var over []*waiter
	for _, one := range asked {
		if one.to <= at {
			over = append(over, one)
		}
	}
	d.Release(over, nil)
}

// Release releases the given waiters with verdict as their result.
func (d *waiters) Release(some []*waiter, verdict error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, one := range some {
		if at := slices.Index(d.waiting, one); at >= 0 {
			d.waiting = slices.Delete(d.waiting, at, at+1)
			one.over <- verdict
		}
	}
}
