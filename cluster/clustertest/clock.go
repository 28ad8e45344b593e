package clustertest

import (
	"sync/atomic"
	"time"

	"vertebra/cluster/shard"
)

// PausableClock is a clock whose timers do not fire while its node is paused.
type PausableClock struct {
	shard.SystemClock
	resumes atomic.Int64 // in Unix nanoseconds
}

// Pause holds the timers back for d.
func (c *PausableClock) Pause(d time.Duration) { c.resumes.Store(time.Now().Add(d).UnixNano()) }

// After implements shard.Clock.
func (c *PausableClock) After(d time.Duration) <-chan time.Time {
	fired := make(chan time.Time, 1)
	time.AfterFunc(d, func() {
		time.AfterFunc(time.Until(time.Unix(0, c.resumes.Load())), func() { fired <- time.Now() })
	})
	return fired
}
