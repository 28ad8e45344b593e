package shard

import (
	"sync/atomic"
	"time"
)

// Clock tells the time and makes timers. It is injected so that tests can run at
// their own pace; durations are always taken from one clock's own readings.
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

// OnTick is After for periodic work: it fires at the next multiple of a period on the wall clock, so after the period at
// the latest. Waking a process costs more than most of that work does, and this way one wake-up serves all that is due.
func OnTick(clock Clock, period time.Duration) <-chan time.Time {
	now := clock.Now()
	return clock.After(period - now.Sub(now.Truncate(period)))
}

// passed is how much time may lie between two readings of a clock. The monotonic clock stands
// still while the machine sleeps, and the wall clock may be put back: the one that shows more counts.
func passed(from, to time.Time) time.Duration {
	return max(to.Sub(from), to.Round(0).Sub(from.Round(0)))
}

// ClusterClock is what every time in a record is taken from: the machine's clock, or the others'
// when it is ahead of them, moved by the offset that the control group keeps. Only the sandbox
// moves it.
type ClusterClock struct {
	Base   Clock
	Offset atomic.Int64 // nanoseconds
	// Others is nil until another node has answered, and on a node that stands alone.
	Others atomic.Pointer[OtherClocks]
	// Ahead is by how much the machine's clock was ahead of most others when they were last
	// asked, in nanoseconds.
	Ahead atomic.Int64
}

// IsAhead reports whether the machine's clock was far ahead of most others' when they were last asked.
func (c *ClusterClock) IsAhead() bool { return c.Ahead.Load() > int64(ClockTolerance) }

// IsBehind reports whether it was far behind them.
func (c *ClusterClock) IsBehind() bool { return c.Ahead.Load() < -int64(ClockTolerance) }

// Now is the time of the cluster: the machine's, and what operators and tests have added to it.
func (c *ClusterClock) Now() time.Time {
	now := c.Base.Now()
	if ahead := c.Others.Load().Ahead(now); ahead > ClockTolerance {
		now = now.Round(0).Add(-ahead) // the monotonic reading was right
	}
	return now.Add(time.Duration(c.Offset.Load())).UTC()
}

// ClockTolerance is how far a machine's clock may be from most others. Clocks that are kept
// in step differ by milliseconds.
const ClockTolerance = 5 * time.Minute

// OtherClocks is what the other machines' clocks showed when this one's showed at. More than half of
// them showed early or later, and more than half late or earlier. Both are zero when nobody could say.
type OtherClocks struct{ At, Early, Late time.Time }

// Ahead is by how much a reading of this machine's clock is ahead of more than half of the others,
// and below zero if it is behind as many. What the others show by now follows from the monotonic
// clock, so that a clock which was set a moment ago is noticed at once.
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
