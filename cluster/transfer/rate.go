package transfer

import (
	"context"
	"time"

	"vertebra/consensus/pacing"
)

// burst is how much unused time a source makes up for later.
const burst = 100 * time.Millisecond

func newLimiter(perSecond int64) *pacing.ByteLimiter {
	l := pacing.NewByteLimiter(burst, 0)
	l.SetRate(perSecond)
	return l
}

// SetRate changes the send rate limit. It has no effect on an unlimited source.
func (s *Source) SetRate(perSecond int64) {
	if s.config.BytesPerSecond > 0 && perSecond > 0 {
		s.sends.SetRate(perSecond)
	}
}

// waitBytes blocks until the limiter allows the given number of bytes or ctx is done.
func waitBytes(ctx context.Context, clock Clock, l *pacing.ByteLimiter, bytes int) error {
	if wait := l.Reserve(clock.Now(), bytes); wait > 0 {
		pacing.SleepOn(ctx, clock, wait)
	}
	return context.Cause(ctx)
}
