package edge

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// TestWorkerPool checks that work runs concurrently, that idle workers are limited across pools, and that close stops them.
func TestWorkerPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const many = maxIdleWorkers + 36
		var idle atomic.Int64
		c, other := newWorkerPool(&idle), newWorkerPool(&idle)
		gate := make(chan struct{})
		var begun, ended sync.WaitGroup
		begun.Add(many)
		ended.Add(many)
		for range many {
			c.run(func() { begun.Done(); <-gate; ended.Done() })
		}
		begun.Wait() // all run at once
		close(gate)
		ended.Wait()
		synctest.Wait()
		other.run(func() {})
		synctest.Wait()
		if idle.Load() != maxIdleWorkers {
			t.Errorf("%d stayed, want %d", idle.Load(), maxIdleWorkers)
		}
		again := make(chan struct{})
		c.run(func() { <-again })
		synctest.Wait()
		if idle.Load() != maxIdleWorkers-1 {
			t.Errorf("%d wait while one works, want %d: it was done by somebody new", idle.Load(), maxIdleWorkers-1)
		}
		c.close()
		other.close()
		close(again)
		synctest.Wait()
		if idle.Load() != 0 {
			t.Errorf("%d wait for work of crews that are closed", idle.Load())
		}
	})
}
