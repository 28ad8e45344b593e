package condlock

import "sync"

// Mutex is a mutual exclusion lock whose waiters block on a condition variable. The zero value is unlocked. A Mutex must
// not be copied after first use.
type Mutex struct {
	mu       sync.Mutex
	unlocked sync.Cond
	callers  int // the holder and the waiters
}

// Lock blocks until the caller holds the lock. Callers get the lock in the order of their calls.
func (m *Mutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unlocked.L == nil {
		m.unlocked.L = &m.mu
	}
	m.callers++
	if m.callers > 1 {
		m.unlocked.Wait() // needs no loop, because only Unlock ends the wait
	}
}

// Unlock hands the lock to the next waiter, if there is one. It wakes no other, so its cost does not grow with the queue.
// It panics if the lock is not held.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.callers == 0 {
		panic("condlock: unlock of unlocked mutex")
	}
	m.callers--
	m.unlocked.Signal()
}
