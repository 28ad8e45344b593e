package cluster

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// coreWaitsPerOperation is how many waits for a core an append or an apply is allowed. It passes through several
	// goroutines and system calls, and waits in both Go's and the kernel's run queue each time.
	coreWaitsPerOperation = 16
	// maxCPUDelay bounds the allowance, so that a disk that hangs is noticed however busy the cores are.
	maxCPUDelay = 2 * time.Second
	// The cores are saturated if the wait for one reaches saturatedWait in half of the recent ticks, which a pause of the
	// whole process does not cause. They count as saturated for saturatedTicks afterwards.
	saturatedWait  = 2 * time.Millisecond
	saturatedTicks = 40
)

// contention estimates how much busy cores delay disk operations, so that the watchdog does not blame the disk for it.
// Handing leadership over does not help with busy cores, because the load moves with it.
type contention struct {
	recent [16]time.Duration // owned by the caller of noteCoreWait
	next   int
	delay  atomic.Int64
	// saturatedFor is the number of ticks for which the cores still count as saturated.
	saturatedFor atomic.Int32
}

// noteCoreWait records how long goroutines waited for a core in the last shard.Tick. Only one goroutine may call it.
func (c *contention) noteCoreWait(wait time.Duration) {
	c.recent[c.next] = wait
	c.next = (c.next + 1) % len(c.recent)
	c.delay.Store(int64(min(coreWaitsPerOperation*slices.Max(c.recent[:]), maxCPUDelay)))
	sorted := c.recent
	slices.Sort(sorted[:])
	if sorted[len(sorted)/2] >= saturatedWait {
		c.saturatedFor.Store(saturatedTicks)
	} else if c.isSaturated() {
		c.saturatedFor.Add(-1)
	}
}

// isSaturated reports whether busy cores may have delayed the node's recent responses.
func (c *contention) isSaturated() bool { return c.saturatedFor.Load() > 0 }

// cpuDelay returns how much of an operation's duration busy cores can explain.
func (c *contention) cpuDelay() time.Duration { return time.Duration(c.delay.Load()) }
