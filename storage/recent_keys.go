package storage

import "github.com/cockroachdb/pebble/v2"

// The size of one generation of recentKeys in words: a shard's part of what all have together, within bounds. The largest holds
// as many keys as a memtable.
const (
	recentWords      = 4 << 20 / 8
	recentWordsLeast = 32 << 10 / 8
	recentWordsMost  = 1 << 20 / 8
	// recentKeysInWord gives a key 16 bits: one absent key in a hundred is taken for present.
	recentKeysInWord = 4
	// recentAskEvery is how many batches pass between two looks at what is durable, while the filter waits for a flush.
	recentAskEvery = 64
)

// recentKeys is a Bloom filter of the records that a shard has written and that may still be in a memtable. Tables on disk
// have filters of their own, memtables have none, and a walk down a memtable misses the core's cache at every step. So a record
// that is neither here nor in the tables does not exist, and apply finds that out without the walk.
//
// Invariant: the two generations have every record written above the log index from, the younger those above youngFrom. The
// filter is used only once from is durable, and drops a generation only once that is durable. It is therefore complete at
// once after a start or an import, which leave nothing in a memtable. A shard that got records from another, by a split or a
// merge, goes without it until the next flush. A generation that cannot be dropped yet fills up and filters less.
//
// A filter of all records would have to be read from disk at every start, and grow with them.
//
// It belongs to the goroutine that applies.
type recentKeys struct {
	young, old      []uint64
	count           int // of keys in the younger
	from, youngFrom uint64
	at              uint64 // the applied index that it is of
	complete        bool
	pause           int // batches until the next look at what is durable
}

// recentBits are four bits of one word, so that a key costs one cache miss.
func recentBits(hash uint64) uint64 {
	return 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63)
}

func recentWord(words []uint64, hash uint64) *uint64 { return &words[hash>>32*uint64(len(words))>>32] }

func (r *recentKeys) add(hash uint64) {
	*recentWord(r.young, hash) |= recentBits(hash)
	r.count++
}

// lacks reports that no memtable has a version of a record.
func (r *recentKeys) lacks(hash uint64) bool {
	bits := recentBits(hash)
	return r.complete && *recentWord(r.young, hash)&bits != bits && (r.old == nil || *recentWord(r.old, hash)&bits != bits)
}

// prepareRecent comes before each batch, and before its iterators are made: they have to see the flush that it relies on.
func (s *Shard) prepareRecent() {
	r, applied := &s.recent, s.AppliedIndex()
	if r.young == nil || r.at != applied { // an import has come between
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
	durable, _, err := s.bookkeeping(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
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
	return make([]uint64, min(max(recentWords/shards, recentWordsLeast), recentWordsMost))
}

// absent reports that the record of a.key has no version; false says nothing. What the tables have may be deleted in a
// memtable, so it is for keys that are expected to be absent: any other is looked for twice.
func (a *applier) absent() (bool, error) {
	if a.indexed || !a.shard.recent.lacks(a.shard.store.reads.hash(a.key)) {
		return false, nil
	}
	if a.tables == nil {
		options := pointReads()
		options.OnlyReadGuaranteedDurable = true
		var err error
		if a.tables, err = a.shard.db.NewIter(options); err != nil {
			return false, err
		}
	}
	return !a.tables.SeekPrefixGE(a.key), a.tables.Error()
}
