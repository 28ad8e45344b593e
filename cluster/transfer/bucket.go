package transfer

import (
	"context"
	"sync"
	"time"
)

// burst is how much unused rate a bucket can save up.
const burst = 100 * time.Millisecond

// bucket limits the combined byte rate of its callers. It is safe for concurrent use, and a nil bucket is unlimited.
//
// Instead of tokens, it tracks the time at which all bytes taken so far are paid for. Each caller waits until its own
// bytes are paid for, in arrival order.
type bucket struct {
	clock Clock

	mu        sync.Mutex
	perSecond int64
	paid      time.Time
}

func newBucket(perSecond int64, clock Clock) *bucket {
	if perSecond <= 0 {
		return nil
	}
	return &bucket{perSecond: perSecond, clock: clock}
}

// SetRate changes the send rate limit. It has no effect on an unlimited source.
func (s *Source) SetRate(perSecond int64) {
	if b := s.sends; b != nil && perSecond > 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.perSecond = perSecond
	}
}

// take blocks until the rate allows the given number of bytes or ctx is done.
func (b *bucket) take(ctx context.Context, bytes int) error {
	if b == nil {
		return context.Cause(ctx)
	}
	b.mu.Lock()
	now := b.clock.Now()
	if oldest := now.Add(-burst); b.paid.Before(oldest) {
		b.paid = oldest
	}
	b.paid = b.paid.Add(time.Duration(float64(bytes) / float64(b.perSecond) * float64(time.Second)))
	wait := b.paid.Sub(now)
	b.mu.Unlock()
	if wait > 0 {
		select {
		case <-b.clock.After(wait):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
