package storage

import "github.com/cockroachdb/pebble/v2"

// The size of a recentKeys generation, in words, is the shard's share of recentWords, clamped to these bounds. The
// largest holds as many keys as a memtable.
const (
	recentWords    = 4 << 20 / 8
	minRecentWords = 32 << 10 / 8
	maxRecentWords = 1 << 20 / 8
	// recentKeysInWord allots 16 bits per key, for a false positive rate of about 1%.
	recentKeysInWord = 4
	// recentAskEvery is the number of batches between checks of the durable index while the filter waits for a flush.
	recentAskEvery = 64
)

// recentKeys is a Bloom filter of a shard's records that may still be in a memtable. Unlike sstables, memtables have no
// filter, and searching one incurs a CPU cache miss at each step. A record in neither this filter nor the sstables does
// not exist, so apply can skip that search.
//
// Invariant: the two generations together contain every record written above log index from, and the young one contains
// those above youngFrom. The filter is used only once from is durable, and a generation is dropped only once it is
// durable. The filter is therefore usable immediately after startup or an import, when the memtables are empty, but
// after gaining records in a split or merge it is unusable until the next flush. A generation that cannot be dropped
// yet fills up and gives more false positives.
//
// A filter of all records would grow with the shard and would have to be loaded at every startup.
//
// Only the applying goroutine may use it.
type recentKeys struct {
	young, old      []uint64
	count           int // keys in young
	from, youngFrom uint64
	at              uint64 // applied index at which the filter is valid
	complete        bool
	pause           int // batches until the durable index is checked again
}

// recentBits selects four bits within one word, so that a lookup costs one CPU cache miss.
func recentBits(hash uint64) uint64 {
	return 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63)
}

func recentWord(words []uint64, hash uint64) *uint64 { return &words[hash>>32*uint64(len(words))>>32] }

func (r *recentKeys) add(hash uint64) {
	*recentWord(r.young, hash) |= recentBits(hash)
	r.count++
}

// lacks reports whether the record is certainly absent from all memtables.
func (r *recentKeys) lacks(hash uint64) bool {
	bits := recentBits(hash)
	return r.complete && *recentWord(r.young, hash)&bits != bits && (r.old == nil || *recentWord(r.old, hash)&bits != bits)
}

// prepareRecent rotates or enables the filter as flushes allow. It must run before a batch's iterators are created, so
// that they see the flush on which the filter relies.
func (s *Shard) prepareRecent() {
	r, applied := &s.recent, s.AppliedIndex()
	if r.young == nil || r.at != applied { // first batch, or first after an import
		*r = recentKeys{young: s.store.recentGeneration(), from: applied, youngFrom: applied, at: applied}
	}
	full := r.count >= len(r.young)*recentKeysInWord
	if r.complete && !full {
		return
	}
	if r.pause--; r.pause >= 0 {
		return
	}
	r.pause = recentAskEvery
	durable, _, err := s.readMeta(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
	if err != nil {
		return // the read that needs the file reports it
	}
	if full && (r.old == nil || durable.index >= r.youngFrom) {
		r.young, r.old, r.count = s.store.recentGeneration(), r.young, 0
		r.from, r.youngFrom = r.youngFrom, applied
	}
	r.complete = durable.index >= r.from
}

func (s *Store) recentGeneration() []uint64 {
	s.mu.Lock()
	shards := max(len(s.shards), 1)
	s.mu.Unlock()
	return make([]uint64, min(max(recentWords/shards, minRecentWords), maxRecentWords))
}

// absent reports whether the record in a.key certainly has no version. False is inconclusive, because a key in the
// sstables may be deleted in a memtable. Use it only for keys expected to be absent, since others are looked up twice.
func (a *applier) absent() (bool, error) {
	if a.indexed || !a.shard.recent.lacks(a.shard.store.reads.hash(a.key)) {
		return false, nil
	}
	if a.tables == nil {
		options := pointReads()
		options.OnlyReadGuaranteedDurable = true
		var err error
		if a.tables, err = pebbleOf(a.shard.db).NewIter(options); err != nil {
			return false, err
		}
	}
	return !a.tables.SeekPrefixGE(a.key), a.tables.Error()
}
