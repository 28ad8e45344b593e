package condlock

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Holders that sleep take turns in the order of their calls. With a sync.Mutex this test would hang.
func TestTimeAdvancesWhileGoroutinesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var holders sync.WaitGroup
		var order []int
		start := time.Now()
		for i := range 4 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
				order = append(order, i)
			})
			synctest.Wait()
		}
		holders.Wait()
		if took := time.Since(start); took != 4*time.Second || !slices.Equal(order, []int{0, 1, 2, 3}) {
			t.Errorf("the holders ran in the order %v and took %v, want one after the other", order, took)
		}
	})
}

// wakeCounter counts how often the waiters of a condition variable wake up.
type wakeCounter struct {
	*sync.Mutex
	wakes int
}

func (c *wakeCounter) Lock() {
	c.Mutex.Lock()
	c.wakes++
}

func TestEachWaiterWakesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiters = 100
		var m Mutex
		counter := &wakeCounter{Mutex: &m.mu}
		m.unlocked.L = counter
		m.Lock()
		for range waiters {
			go m.Lock()
		}
		for range waiters + 1 {
			synctest.Wait()
			m.Unlock()
		}
		if counter.wakes != waiters {
			t.Errorf("%d waiters woke up %d times", waiters, counter.wakes)
		}
	})
}

func TestUnlockOfAnUnlockedMutexPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	new(Mutex).Unlock()
}
