package pending

import (
	"slices"
	"sync"
	"sync/atomic"

	"vertebra/consensus"
)

// The bounds of a list. Beyond them it forgets its oldest entries.
const (
	maxEntries = 1024
	maxBytes   = 16 << 20
)

// List holds a replica's log entries above its visible index. It is safe for concurrent use, and the zero value is empty.
type List struct {
	// last is the index of the newest entry, listed or not. held is the index of the oldest listed entry, or 0.
	last, held atomic.Uint64

	mu sync.Mutex
	// entries is in log order. Snapshots share its array, so no element is ever overwritten.
	entries []*entry
	bytes   int
	// unknown is the newest entry that the list has lost.
	unknown uint64
}

// Hooks returns the log callbacks that keep l current.
func (l *List) Hooks() consensus.LogHooks {
	return consensus.LogHooks{OnOpen: l.Cover, OnStore: l.store, OnTruncate: l.truncate}
}

// Cover makes the entries up to index conflict with everything. It is called after opening the log or installing a
// snapshot.
func (l *List) Cover(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unknown = max(l.unknown, index)
	l.last.Store(max(l.last.Load(), index))
	l.dropUpTo(index)
}

func (l *List) store(index uint64, footprint consensus.Footprint, data []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, &entry{index: index, footprint: footprint, data: data})
	l.bytes += len(data)
	l.last.Store(max(l.last.Load(), index))
	l.held.Store(l.entries[0].index)
	for len(l.entries) > maxEntries || l.bytes > maxBytes {
		oldest := l.entries[0].index
		l.unknown = max(l.unknown, oldest)
		l.dropUpTo(oldest)
	}
}

// truncate forgets the entries from index from on, so that no read waits for an index that may never arrive.
func (l *List) truncate(from uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := len(l.entries) - len(above(l.entries, from-1))
	for _, e := range l.entries[kept:] {
		l.bytes -= len(e.data)
	}
	l.entries = slices.Clone(l.entries[:kept])
	l.unknown = min(l.unknown, from-1)
	l.last.Store(min(l.last.Load(), from-1))
	l.dropUpTo(0)
}

// Release frees the entries that have become visible.
func (l *List) Release(visible uint64) {
	if held := l.held.Load(); held == 0 || held > visible {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropUpTo(visible)
}

// dropUpTo removes the entries at or below index, and updates held. The caller must hold l.mu.
func (l *List) dropUpTo(index uint64) {
	for len(l.entries) > 0 && l.entries[0].index <= index {
		l.bytes -= len(l.entries[0].data)
		l.entries = l.entries[1:]
	}
	if len(l.entries) == 0 {
		l.entries = nil // the array refers to the dropped entries
		l.held.Store(0)
		return
	}
	l.held.Store(l.entries[0].index)
}

// Above returns the entries above an index that is visible. It takes no lock if there are none.
func (l *List) Above(visible uint64) Snapshot {
	if l.last.Load() <= visible {
		return Snapshot{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return Snapshot{entries: l.entries, unknown: l.unknown}.Above(visible)
}
