package shard

import (
	"context"
	"slices"
	"sync"
)

// Waiters tracks the callers waiting for a leader's background loop to reach a time or log index.
type Waiters struct {
	mu      sync.Mutex
	waiting []*Waiter
}

// Waiter is one waiting caller.
type Waiter struct {
	to   int64
	over chan error
}

// Wait calls wake and blocks until the loop reaches to or reports an error. It returns ErrNotLeader if life ends first.
func (d *Waiters) Wait(ctx, life context.Context, to int64, wake func()) error {
	one := &Waiter{to: to, over: make(chan error, 1)}
	d.mu.Lock()
	d.waiting = append(d.waiting, one)
	d.mu.Unlock()
	wake()
	select {
	case err := <-one.over:
		return err
	case <-ctx.Done():
		d.Release([]*Waiter{one}, nil)
		return ctx.Err()
	case <-life.Done():
		return ErrNotLeader
	}
}

// Pending returns the current waiters. A pass of the loop that starts afterwards sees everything that they have seen.
func (d *Waiters) Pending() []*Waiter {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.waiting)
}

// ReleaseUpTo releases the waiters in asked whose target is at or below at.
func (d *Waiters) ReleaseUpTo(asked []*Waiter, at int64) {
	var over []*Waiter
	for _, one := range asked {
		if one.to <= at {
			over = append(over, one)
		}
	}
	d.Release(over, nil)
}

// Release releases the given waiters with verdict as their result.
func (d *Waiters) Release(some []*Waiter, verdict error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, one := range some {
		if at := slices.Index(d.waiting, one); at >= 0 {
			d.waiting = slices.Delete(d.waiting, at, at+1)
			one.over <- verdict
		}
	}
}
