package transfer

import (
	"context"
	"sync"
	"time"
)

// burst is how much of what was not used may be used later.
const burst = 100 * time.Millisecond

// bucket lets so many bytes a second through, of all who take from it together. It is
// safe for concurrent use; nil lets everything through.
//
// It keeps the moment when all that was taken is paid for, and no tokens: who takes
// more than there is waits for its own debt, in the order of taking.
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

// SetRate changes SourceConfig.BytesPerSecond for what is sent, of a source that has a bound.
func (s *Source) SetRate(perSecond int64) {
	if b := s.sends; b != nil && perSecond > 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.perSecond = perSecond
	}
}

// take waits until so many bytes may pass, or for the context's end.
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
