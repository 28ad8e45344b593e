package shard

import (
	"sync/atomic"

	"vertebra/consensus"
	"vertebra/storage/record"
)

// Touched tells of each slot which is the newest entry of the log here that touches it,
// committed or not: whoever shows less of the shard may be showing an old record. Entries are
// noted before they are stored, and so before a leader can count on them.
type Touched struct {
	low   record.Slot
	slots []atomic.Uint64
	// all is the newest entry that touches every slot, or may; last the newest of all.
	all, Last atomic.Uint64
	// follows: entries have come since the start.
	follows atomic.Bool
}

// newTouched returns what nothing has touched.
func newTouched(slots SlotRange) *Touched {
	return &Touched{low: slots.Low, slots: make([]atomic.Uint64, int(slots.High-slots.Low)+1)}
}

// Hooks have the log tell what happens to it.
func (t *Touched) Hooks() consensus.LogHooks {
	return consensus.LogHooks{OnOpen: t.cover, OnStore: t.store, OnTruncate: t.truncate}
}

// Newest is the entry that a read of a slot has to see; for a slot that is none of the shard's, such as
// wholeShard, it is that of a read of all.
func (t *Touched) Newest(slot record.Slot) uint64 {
	if slot < t.low || int(slot-t.low) >= len(t.slots) {
		return t.Last.Load()
	}
	return max(t.all.Load(), t.slots[slot-t.low].Load())
}

// cover notes that up to an entry nothing is known: the log was opened, or the state came from
// another node.
func (t *Touched) cover(index uint64) {
	raise(&t.all, index)
	raise(&t.Last, index)
}

func (t *Touched) store(index uint64, f consensus.Footprint) {
	t.follows.Store(true)
	if f.Whole {
		raise(&t.all, index)
	}
	for _, slot := range f.Hashes {
		if at := slot - uint64(t.low); slot < uint64(t.low) || at >= uint64(len(t.slots)) {
			raise(&t.all, index) // earlier builds noted something else
		} else {
			raise(&t.slots[at], index)
		}
	}
	raise(&t.Last, index)
}

// truncate forgets entries. What was the newest before them is not known; the log gets others in
// their place, so that nobody waits for an index that never comes.
func (t *Touched) truncate(from uint64) {
	lower(&t.all, from)
	lower(&t.Last, from)
	for i := range t.slots {
		lower(&t.slots[i], from)
	}
}

// raise may run on two goroutines: the one that writes the log, and the one that restores a state.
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
