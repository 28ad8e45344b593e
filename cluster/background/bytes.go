package background

import (
	"context"
	"math"
	"time"
)

// NoLimit lets WaitBytes wait for as long as the copy rate requires.
const NoLimit time.Duration = math.MaxInt64

const (
	// byteCost estimates the CPU time to read, encode and send one byte of records: a core handles 20 MB a second.
	byteCost = 50 * time.Nanosecond
	// copyBurst is how much unused time the copy rate makes up for later.
	copyBurst = 50 * time.Millisecond
	// copyDebt bounds how long callers are delayed by bytes that others took without waiting in full.
	copyDebt = time.Second
)

// byteLimiter enforces the copy rate, which protects disks and networks and therefore also applies to an idle node.
type byteLimiter struct {
	perSecond float64   // unlimited unless positive
	paid      time.Time // when all bytes taken so far are paid for
}

// reserve takes bytes from the limiter, and returns how long the caller must wait for them.
func (l *byteLimiter) reserve(now time.Time, bytes int) time.Duration {
	if l.perSecond <= 0 {
		return 0
	}
	cost := time.Duration(float64(bytes) / l.perSecond * float64(time.Second))
	wait := max(l.paid.Sub(now), -copyBurst) + cost
	l.paid = now.Add(min(wait, max(cost, copyDebt)))
	return wait
}

// SetCopyRate limits the bytes per second of all callers of WaitBytes together. Zero or less means no limit.
func (s *Scheduler) SetCopyRate(bytesPerSecond int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies.perSecond = float64(bytesPerSecond)
}

// WaitBytes waits until both the copy rate and the share allow work on the given number of bytes, but no longer than
// limit. It returns an error only if ctx has ended.
func (s *Scheduler) WaitBytes(ctx context.Context, kind Kind, bytes int, limit time.Duration) error {
	if s == nil || bytes == 0 {
		return context.Cause(ctx)
	}
	s.mu.Lock()
	began := time.Now()
	wait := min(s.copies.reserve(began, bytes), limit)
	s.mu.Unlock()
	if err := s.SpendWithin(ctx, kind, time.Duration(bytes)*byteCost, limit); err != nil {
		return err
	}
	if wait -= time.Since(began); wait >= time.Millisecond {
		sleep(ctx, wait)
	}
	return context.Cause(ctx)
}
