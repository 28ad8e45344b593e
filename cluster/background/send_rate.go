package background

import (
	"sync"
	"time"

	"vertebra/consensus/pacing"
)

// BaseCopyRate is the copy rate, in bytes per second, of a node that has none set. It leaves most of a disk and of a
// gigabit link to clients. Snapshot transfers have a rate of their own; see [Scheduler.AdaptSendRate].
const BaseCopyRate = 32 << 20

// MinSendRate is the rate at which snapshot transfers start. They keep it whatever the queues, so that a repair ends.
const MinSendRate = 16 << 20

const (
	// The send rate grows by firstGrowth in each period until it has met a queue, and by laterGrowth afterwards. A link
	// that is then overloaded by little builds its queue slowly, and does so only every twenty periods.
	firstGrowth, laterGrowth = 1.25, 1.02
	// queuedCut is the factor by which a queue lowers the rate in each period.
	queuedCut = 2.0 / 3
	// maxUnused limits the rate to a multiple of what is sent. A rate that has not been tried may be far too high.
	maxUnused = 2
)

// sendRate finds the rate at which snapshot transfers cause no queues. It is safe for concurrent use.
type sendRate struct {
	limiter *pacing.ByteLimiter

	mu        sync.Mutex
	perSecond float64
	// sent counts the bytes since the period began.
	sent  int
	began time.Time
	// metQueue is set from the first queue until the transfers end.
	metQueue bool
}

func newSendRate(now time.Time) *sendRate {
	r := &sendRate{limiter: pacing.NewByteLimiter(copyBurst, copyDebt), perSecond: MinSendRate, began: now}
	r.limiter.SetRate(MinSendRate)
	return r
}

// reserve counts bytes as sent, and returns how long the caller must wait for them.
func (r *sendRate) reserve(now time.Time, bytes int) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent += bytes
	return r.limiter.Reserve(now, bytes)
}

func (r *sendRate) current() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(r.perSecond)
}

// AdaptSendRate adjusts the rate of snapshot transfers, which applies unless a copy rate is set. The caller calls it
// about once a second, and reports whether a link, a disk or the cores have a queue. The rate grows until they have, and
// never falls below [MinSendRate]. The share limits the transfers' CPU time at any rate.
func (s *Scheduler) AdaptSendRate(queued bool) {
	r, now := s.sends, time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !now.After(r.began) {
		return
	}
	used := float64(r.sent) / now.Sub(r.began).Seconds()
	switch {
	case queued:
		// A queue at the lowest rate probably has another cause, and says nothing about the rates above it.
		r.metQueue = r.metQueue || r.perSecond > MinSendRate
		r.perSecond = min(r.perSecond, used) * queuedCut
	case r.metQueue:
		r.perSecond *= laterGrowth
	default:
		r.perSecond *= firstGrowth
	}
	r.perSecond = max(min(r.perSecond, maxUnused*used), MinSendRate)
	r.metQueue = r.metQueue && r.sent > 0
	r.sent, r.began = 0, now
	r.limiter.SetRate(int64(r.perSecond))
}
