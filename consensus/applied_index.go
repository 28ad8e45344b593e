package consensus

import (
	"context"
	"sync"
	"sync/atomic"
)

// appliedIndex tracks the last command that the state machine has applied. It never decreases. Raft's own indexes
// cannot serve this purpose: its AppliedIndex counts entries that are merely dispatched, and its commit index includes
// no-ops that the state machine never sees.
type appliedIndex struct {
	value atomic.Uint64

	mu      sync.Mutex
	term    uint64 // of the entry at value
	waiters map[chan struct{}]uint64
}

func (a *appliedIndex) load() uint64 { return a.value.Load() }

// position is an entry's place in the log.
type position struct{ index, term uint64 }

func (a *appliedIndex) position() position {
	a.mu.Lock()
	defer a.mu.Unlock()
	return position{a.value.Load(), a.term}
}

func (a *appliedIndex) raise(index, term uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if index <= a.value.Load() {
		return
	}
	a.term = term
	a.value.Store(index)
	for ready, wanted := range a.waiters {
		if wanted <= index {
			delete(a.waiters, ready)
			close(ready)
		}
	}
}

// wait blocks until index is applied. It returns the context's error, or ErrClosed if the channel is closed first.
func (a *appliedIndex) wait(ctx context.Context, index uint64, closed <-chan struct{}) (err error) {
	a.mu.Lock()
	if a.value.Load() >= index {
		a.mu.Unlock()
		return nil
	}
	if a.waiters == nil {
		a.waiters = map[chan struct{}]uint64{}
	}
	ready := make(chan struct{})
	a.waiters[ready] = index
	a.mu.Unlock()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-closed:
		err = ErrClosed
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiters, ready)
	return err
}
