package pacing

import (
	"sync"
	"time"
)

// ByteLimiter limits the combined byte rate of its callers. It is safe for concurrent use, and imposes no limit until a
// rate is set.
//
// Instead of tokens, it tracks the time at which all bytes taken so far are paid for. Each caller waits until its own
// bytes are paid for, in arrival order, so a request may be of any size.
type ByteLimiter struct {
	burst, maxDebt time.Duration

	mu        sync.Mutex // guards the fields below
	perSecond int64
	paid      time.Time
}

// NewByteLimiter returns a limiter that saves up unused time to at most burst. If maxDebt is positive, it bounds how
// long callers are delayed by bytes that others took without waiting in full.
func NewByteLimiter(burst, maxDebt time.Duration) *ByteLimiter {
	return &ByteLimiter{burst: burst, maxDebt: maxDebt}
}

// SetRate sets the bytes per second. Zero or less means no limit.
func (l *ByteLimiter) SetRate(perSecond int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.perSecond = perSecond
}

// Reserve takes bytes from the limiter, and returns how long the caller must wait for them.
func (l *ByteLimiter) Reserve(now time.Time, bytes int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.perSecond <= 0 {
		return 0
	}
	cost := time.Duration(float64(bytes) / float64(l.perSecond) * float64(time.Second))
	wait := max(l.paid.Sub(now), -l.burst) + cost
	debt := wait
	if l.maxDebt > 0 {
		debt = min(debt, max(cost, l.maxDebt))
	}
	l.paid = now.Add(debt)
	return max(wait, 0)
}
