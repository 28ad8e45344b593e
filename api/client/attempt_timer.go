package client

import (
	"context"
	"sync"
	"time"
)

// attemptTimer enforces Config.AttemptTimeout. It is stored in the request's context.
//
// It runs from the start, because a wrapped transport may never reach a hostPool. It starts again when the request
// leaves the pool's queue, and expires in the queue only if the node has completed no request for the whole timeout.
type attemptTimer struct {
	timeout time.Duration

	mu     sync.Mutex
	timer  *time.Timer
	queued bool
}

type attemptTimerKey struct{}

// withAttemptTimer returns a context that ends with the cause context.DeadlineExceeded when x runs out of time.
func (p *pool) withAttemptTimer(ctx context.Context, x *exchange) (_ context.Context, stop func()) {
	t := &attemptTimer{timeout: x.timeout}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, attemptTimerKey{}, t))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.timeout, func() {
		left := t.timeout - time.Since(p.routes.lastServed(x.endpoint))
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.queued && left > 0 && ctx.Err() == nil {
			t.timer.Reset(left)
		} else {
			cancel(context.DeadlineExceeded)
		}
	})
	return ctx, func() {
		cancel(nil)
		t.timer.Stop()
	}
}

// setQueued restarts the timer, which may be nil, when its request enters or leaves a queue.
func (t *attemptTimer) setQueued(queued bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queued = queued
	t.timer.Reset(t.timeout)
}
