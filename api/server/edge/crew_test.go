package edge

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// TestCrew: all work is done beside each other; some of those who did it stay for more, so many in all
// crews, and with close they go, or the bubble would not end.
func TestCrew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const many = crewIdle + 36
		var idle atomic.Int64
		c, other := newCrew(&idle), newCrew(&idle)
		gate := make(chan struct{})
		var begun, ended sync.WaitGroup
		begun.Add(many)
		ended.Add(many)
		for range many {
			c.run(func() { begun.Done(); <-gate; ended.Done() })
		}
		begun.Wait() // nobody waits for anybody to end
		close(gate)
		ended.Wait()
		synctest.Wait()
		other.run(func() {})
		synctest.Wait()
		if idle.Load() != crewIdle {
			t.Errorf("%d stayed, want %d", idle.Load(), crewIdle)
		}
		again := make(chan struct{})
		c.run(func() { <-again })
		synctest.Wait()
		if idle.Load() != crewIdle-1 {
			t.Errorf("%d wait while one works, want %d: it was done by somebody new", idle.Load(), crewIdle-1)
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
