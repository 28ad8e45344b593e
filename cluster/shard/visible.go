package shard

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// visibleIndex is the highest log index that readers of a replica may see. It never decreases. Reading it is one atomic
// load, and waiting allocates only if it has to block.
type visibleIndex struct {
	value atomic.Uint64
	// over, if set, is closed when the replica closes.
	over <-chan struct{}

	mu      sync.Mutex
	waiters []visibleWaiter
}

type visibleWaiter struct {
	index uint64
	ready chan struct{}
}

func (v *visibleIndex) Load() uint64 { return v.value.Load() }

// raise advances the index and wakes the waiters that it satisfies. It reports whether the index changed.
func (v *visibleIndex) raise(index uint64) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if index <= v.value.Load() {
		return false
	}
	v.value.Store(index)
	still := v.waiters[:0]
	for _, w := range v.waiters {
		if w.index <= index {
			close(w.ready)
		} else {
			still = append(still, w)
		}
	}
	clear(v.waiters[len(still):])
	v.waiters = still
	return true
}

// errReplicaClosed means that the replica was closed.
var errReplicaClosed = errors.New("cluster: replica closed")

// Wait blocks until index is visible. It fails with the context's error or errReplicaClosed.
func (v *visibleIndex) Wait(ctx context.Context, index uint64) error {
	if v.value.Load() >= index {
		return nil
	}
	v.mu.Lock()
	if v.value.Load() >= index {
		v.mu.Unlock()
		return nil
	}
	ready := make(chan struct{})
	v.waiters = append(v.waiters, visibleWaiter{index, ready})
	v.mu.Unlock()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		v.forget(ready)
		return ctx.Err()
	case <-v.over:
		v.forget(ready)
		return errReplicaClosed
	}
}

func (v *visibleIndex) forget(ready chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i, w := range v.waiters {
		if w.ready == ready {
			v.waiters = append(v.waiters[:i], v.waiters[i+1:]...)
			return
		}
	}
}
