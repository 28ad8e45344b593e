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
)

// contention estimates how much busy cores delay disk operations, so that the watchdog does not blame the disk for it.
// Handing leadership over does not help with busy cores, because the load moves with it.
type contention struct {
	recent [16]time.Duration // owned by the caller of noteCoreWait
	next   int
	delay  atomic.Int64
}

// noteCoreWait records how long goroutines waited for a core in the last shard.Tick. Only one goroutine may call it.
func (c *contention) noteCoreWait(wait time.Duration) {
	c.recent[c.next] = wait
	c.next = (c.next + 1) % len(c.recent)
	c.delay.Store(int64(min(coreWaitsPerOperation*slices.Max(c.recent[:]), maxCPUDelay)))
}

// cpuDelay returns how much of an operation's duration busy cores can explain.
func (c *contention) cpuDelay() time.Duration { return time.Duration(c.delay.Load()) }
