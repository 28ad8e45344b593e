package dial

import (
	"context"
	"sync"
	"time"
)

// timeoutKey is the context key of a *timeout.
type timeoutKey struct{}

// timeout is a timer that does not run while a dial waits for a look-up.
type timeout struct {
	mu    sync.Mutex
	timer *time.Timer
	// left is the time that remained when the timer was last started or paused, and started is when it was started.
	left    time.Duration
	started time.Time
	pauses  int
	// latest is when the timer fires at the latest, however many look-ups there are.
	latest time.Time
}

// WithTimeout returns a context that is cancelled with a cause after d, not counting up to [LookupTimeout] that a
// [Dialer] spends waiting for look-ups. It is for a request whose time limit is shorter than a slow look-up.
func WithTimeout(parent context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	now := time.Now()
	t := &timeout{left: d, started: now, latest: now.Add(d + LookupTimeout)}
	t.timer = time.AfterFunc(d, func() { cancel(cause) })
	return context.WithValue(ctx, timeoutKey{}, t), func() {
		t.timer.Stop()
		cancel(nil)
	}
}

// pauseTimeout pauses the timeout of a context from [WithTimeout], if it has one, until resume is called.
func pauseTimeout(ctx context.Context) (resume func()) {
	t, ok := ctx.Value(timeoutKey{}).(*timeout)
	if !ok {
		return func() {}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pauses++
	if t.pauses == 1 {
		t.left -= time.Since(t.started)
		t.timer.Reset(time.Until(t.latest))
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.pauses--
		if t.pauses == 0 {
			t.started = time.Now()
			t.timer.Reset(min(t.left, time.Until(t.latest)))
		}
	}
}
