package condlock

import "sync"

// Mutex is a mutual exclusion lock whose waiters block on a condition variable. The zero value is unlocked. A Mutex must
// not be copied after first use.
type Mutex struct {
	mu       sync.Mutex
	unlocked sync.Cond
	// Each call of Lock takes the ticket next and waits until serving has reached it, so no waiter starves.
	next, serving uint64
}

// Lock blocks until the caller holds the lock. Callers get the lock in the order of their calls.
func (m *Mutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unlocked.L == nil {
		m.unlocked.L = &m.mu
	}
	ticket := m.next
	m.next++
	for m.serving != ticket {
		m.unlocked.Wait()
	}
}

// Unlock releases the lock. It panics if the lock is not held.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.serving == m.next {
		panic("condlock: unlock of unlocked mutex")
	}
	m.serving++
	m.unlocked.Broadcast()
}
