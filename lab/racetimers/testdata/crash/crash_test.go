package crash

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestDueTimersOnSeveralThreads crashes the race detector unless it is built with the overlay.
func TestDueTimersOnSeveralThreads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 20000 {
					if fired := <-time.After(0); !fired.Equal(start) {
						t.Errorf("the timer fired at %v, want %v", fired, start)
						return
					}
				}
			})
		}
		wg.Wait()
	})
}
