package simnet

import (
	"sync"
	"time"
)

// Repeat makes a fault intermittent: it lasts for the first part of each period, until stop is called. The fault has
// ended when stop returns, and later calls do nothing.
func Repeat(lasts, period time.Duration, begin func() (restore func())) (stop func()) {
	stopped, done := make(chan struct{}), make(chan struct{})
	wait := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-stopped:
		}
	}
	go func() {
		defer close(done)
		for !isClosed(stopped) {
			restore := begin()
			wait(lasts)
			restore()
			wait(period - lasts)
		}
	}()
	return sync.OnceFunc(func() {
		close(stopped)
		<-done
	})
}
