package shard

import (
	"sync/atomic"

	"vertebra/consensus"
	"vertebra/storage/record"
)

// SlotTracker tracks the newest local log entry, committed or not, that writes each slot. A leased read must wait until
// that entry is visible. Entries are recorded before they are stored, and therefore before they are acknowledged to the
// leader.
type SlotTracker struct {
	low   record.Slot
	slots []atomic.Uint64
	// all is the newest entry that may write any slot, and last is the newest entry overall.
	all, last atomic.Uint64
	// follows is set once an entry has been stored since startup.
	follows atomic.Bool
}

// newSlotTracker returns an empty tracker for a slot range.
func newSlotTracker(slots SlotRange) *SlotTracker {
	return &SlotTracker{low: slots.Low, slots: make([]atomic.Uint64, int(slots.High-slots.Low)+1)}
}

// Hooks returns the log callbacks that keep t current.
func (t *SlotTracker) Hooks() consensus.LogHooks {
	return consensus.LogHooks{OnOpen: t.cover, OnStore: t.store, OnTruncate: t.truncate}
}

// Newest returns the index that a read of slot must wait for. A slot outside the range, such as wholeShard, stands for
// all slots.
func (t *SlotTracker) Newest(slot record.Slot) uint64 {
	if slot < t.low || int(slot-t.low) >= len(t.slots) {
		return t.last.Load()
	}
	return max(t.all.Load(), t.slots[slot-t.low].Load())
}

// cover assumes that the entries up to index write every slot. It is called after opening the log or installing a
// snapshot.
func (t *SlotTracker) cover(index uint64) {
	raise(&t.all, index)
	raise(&t.last, index)
}

func (t *SlotTracker) store(index uint64, f consensus.Footprint) {
	t.follows.Store(true)
	if f.Whole {
		raise(&t.all, index)
	}
	for _, slot := range f.Hashes {
		if at := slot - uint64(t.low); slot < uint64(t.low) || at >= uint64(len(t.slots)) {
			raise(&t.all, index) // older releases logged other hashes
		} else {
			raise(&t.slots[at], index)
		}
	}
	raise(&t.last, index)
}

// truncate forgets the entries from index from on, so that no read waits for an index that may never arrive. The
// previous entry for each slot is unknown, so it assumes from-1.
func (t *SlotTracker) truncate(from uint64) {
	lower(&t.all, from)
	lower(&t.last, from)
	for i := range t.slots {
		lower(&t.slots[i], from)
	}
}

// raise sets at to the maximum of itself and index. The log writer and a snapshot install may call it concurrently.
func raise(at *atomic.Uint64, index uint64) {
	for have := at.Load(); have < index && !at.CompareAndSwap(have, index); {
		have = at.Load()
	}
}

func lower(at *atomic.Uint64, from uint64) {
	if at.Load() >= from {
		at.Store(from - 1)
	}
}
