package shard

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

// Contention estimates how much busy cores delay disk operations, so that the watchdog does not blame the disk for it.
// Handing leadership over does not help with busy cores, because the load moves with it.
type Contention struct {
	recent [16]time.Duration // owned by the caller of NoteCoreWait
	next   int
	delay  atomic.Int64
}

// NoteCoreWait records how long goroutines waited for a core in the last Tick. Only one goroutine may call it.
func (c *Contention) NoteCoreWait(wait time.Duration) {
	c.recent[c.next] = wait
	c.next = (c.next + 1) % len(c.recent)
	c.delay.Store(int64(min(coreWaitsPerOperation*slices.Max(c.recent[:]), maxCPUDelay)))
}

// CPUDelay returns how much of an operation's duration busy cores can explain.
func (c *Contention) CPUDelay() time.Duration { return time.Duration(c.delay.Load()) }
