package shard

import (
	"sync/atomic"
	"time"
)

// Clock provides the time and timers. Tests substitute their own. Durations must be computed from readings of the same
// clock.
type Clock interface {
	Now() time.Time
	// After is time.After.
	After(d time.Duration) <-chan time.Time
}

// SystemClock is the machine's clock.
type SystemClock struct{}

// Now implements Clock.
func (SystemClock) Now() time.Time { return time.Now() }

// After implements Clock.
func (SystemClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// Tick is the shortest period of a node's periodic work; longer ones are its multiples.
const Tick = 125 * time.Millisecond

// OnTick returns a channel that fires at the next wall-clock multiple of period. Waking the process costs more than
// most periodic work, so aligning the timers lets one wake-up serve them all.
func OnTick(clock Clock, period time.Duration) <-chan time.Time {
	return clock.After(untilTick(clock.Now(), period))
}

// untilTick returns the time until the next wall-clock multiple of period.
func untilTick(now time.Time, period time.Duration) time.Duration {
	return period - now.Sub(now.Truncate(period))
}

// ClusterClock is the source of all record timestamps. It uses the local clock, or the peers' clocks if the local one
// is far ahead, plus an offset stored in the control group. Only the sandbox sets the offset.
type ClusterClock struct {
	Base   Clock
	offset atomic.Int64 // nanoseconds
	// others is nil until a peer has reported its time.
	others atomic.Pointer[OtherClocks]
	skew   atomic.Int64 // nanoseconds
}

// SetOffset applies the offset that is stored in the control group.
func (c *ClusterClock) SetOffset(offset time.Duration) { c.offset.Store(int64(offset)) }

// ObservePeers corrects the clock by a new reading of the peers' clocks, and measures the skew. With nil, it forgets the
// last reading.
func (c *ClusterClock) ObservePeers(others *OtherClocks) {
	c.others.Store(others)
	if others != nil {
		c.skew.Store(int64(others.Ahead(others.At)))
	}
}

// Peers returns the last reading of the peers' clocks, or nil.
func (c *ClusterClock) Peers() *OtherClocks { return c.others.Load() }

// Skew returns the last measured lead of the local clock over most peers. It is negative if the clock is behind.
func (c *ClusterClock) Skew() time.Duration { return time.Duration(c.skew.Load()) }

// IsAhead reports whether the local clock was last measured more than ClockTolerance ahead of most peers.
func (c *ClusterClock) IsAhead() bool { return c.Skew() > ClockTolerance }

// IsBehind reports whether the local clock was last measured more than ClockTolerance behind most peers.
func (c *ClusterClock) IsBehind() bool { return c.Skew() < -ClockTolerance }

// Now returns the cluster time.
func (c *ClusterClock) Now() time.Time {
	now := c.Base.Now()
	if ahead := c.others.Load().Ahead(now); ahead > ClockTolerance {
		now = now.Round(0).Add(-ahead) // only the wall clock is wrong, so drop the monotonic reading
	}
	return now.Add(time.Duration(c.offset.Load())).UTC()
}

// ClockTolerance is how far a node's clock may differ from most others. Synchronised clocks differ by milliseconds.
const ClockTolerance = 5 * time.Minute

// OtherClocks summarises the peers' clocks at local time At. A majority read Early or later, and a majority read Late
// or earlier. Both are zero if there were too few readings.
type OtherClocks struct{ At, Early, Late time.Time }

// Ahead returns how far now is ahead of a majority of the peers, or a negative duration if it is behind a majority. It
// extrapolates the peers' time with the monotonic clock, so it detects a step in the local clock immediately.
func (c *OtherClocks) Ahead(now time.Time) time.Duration {
	if c == nil || c.Late.IsZero() {
		return 0
	}
	since := now.Sub(c.At)
	if ahead := now.Sub(c.Late.Add(since)); ahead > 0 {
		return ahead
	}
	return min(now.Sub(c.Early.Add(since)), 0)
}
