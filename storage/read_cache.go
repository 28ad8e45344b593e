package storage

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
)

// readCache caches the newest versions of frequently read records in stored form. A record that is read tends to be
// read again soon, and finding it in the memtable or the LSM levels is about a quarter of the cost of a read by NHS
// number.
//
// A cached version is always the newest one applied, because apply replaces it before publishing a newer one. Any view
// at or above the version's index may therefore use it. Absence is cached too, but is valid only from the index of the
// view that observed it, since an older view may see a record that has since been deleted and collected. After a miss,
// the reader offers its result to the cache, which accepts it only if the key's stripe has had no writes after the
// view's index.
//
// Once the cache is full, a record is admitted only on its second recent read, so that a full scan does not evict the
// working set.
type readCache struct {
	seed        maphash.Seed
	stripeBytes int // approximate capacity of a stripe, in bytes
	epoch       atomic.Uint64
	// stripes are chosen by the low bits of a key's hash.
	stripes [readStripes]readStripe
}

const (
	readStripes = 256
	// readOverhead is the approximate size of a cache entry, excluding its key and value.
	readOverhead = 96
	// readSeen is the number of once-read keys that each stripe tracks for admission.
	readSeen = 1024
)

// readStripe is one partition of the cache. Like headCache, it has two generations.
type readStripe struct {
	mu         sync.Mutex
	young, old map[uint64]cachedVersion
	bytes      int // approximate size of young
	lookups    CacheMetrics
	seen       [readSeen]uint32
}

// cachedVersion is a cached record version. Its value is immutable, and is nil if the record is absent at index.
type cachedVersion struct {
	key   string // without the version
	index uint64
	value []byte
}

// newVersion is a cache update produced by apply. It replaces the cached entry with the same hash, or evicts it if key
// is empty.
type newVersion struct {
	hash uint64
	cachedVersion
}

// stripeWrites holds, for each stripe, an upper bound on the index of a shard's last write to it. Each element is
// guarded by its stripe's lock.
type stripeWrites [readStripes]uint64

func (c *readCache) hash(key []byte) uint64 { return maphash.Bytes(c.seed, key) }

// get returns the version of key visible in v, if it is cached.
func (c *readCache) get(hash uint64, key []byte, v *View) (value []byte, index uint64, ok bool) {
	s := &c.stripes[hash%readStripes]
	s.mu.Lock()
	kept, ok := s.young[hash]
	if !ok {
		kept, ok = s.old[hash]
	}
	ok = ok && kept.index <= v.at && kept.key == string(key) && v.epoch == c.epoch.Load()
	s.lookups.count(ok)
	s.mu.Unlock()
	if !ok {
		return nil, 0, false
	}
	return kept.value, kept.index, true
}

// offer caches a version that v read from the database, provided that it is the newest and that the stripe has space or
// has seen the key before.
func (c *readCache) offer(hash uint64, key []byte, v *View, value []byte, index uint64) {
	if !c.fits(key, value) {
		return
	}
	s := &c.stripes[hash%readStripes]
	s.mu.Lock()
	defer s.mu.Unlock()
	if once := &s.seen[hash/readStripes%readSeen]; s.old != nil && *once != uint32(hash>>32) {
		*once = uint32(hash >> 32)
		return
	}
	if v.at < v.shard.writes[hash%readStripes] || v.epoch != c.epoch.Load() {
		return
	}
	if value == nil {
		index = v.at
	}
	s.keep(hash, cachedVersion{string(key), index, cloned(value)}, c.stripeBytes)
}

// fits reports whether a version is small enough to cache without displacing many others.
func (c *readCache) fits(key, value []byte) bool {
	return len(key)+len(value)+readOverhead <= c.stripeBytes/8
}

func (v cachedVersion) size() int { return len(v.key) + len(v.value) + readOverhead }

// keep inserts or replaces a version, keeping the stripe's size near the given limit.
func (s *readStripe) keep(hash uint64, v cachedVersion, most int) {
	s.drop(hash)
	if s.bytes+v.size() > most/2 {
		s.old, s.young, s.bytes = s.young, nil, 0
	}
	if s.young == nil {
		s.young = make(map[uint64]cachedVersion)
	}
	s.young[hash] = v
	s.bytes += v.size()
}

func (s *readStripe) drop(hash uint64) {
	if v, ok := s.young[hash]; ok {
		s.bytes -= v.size()
		delete(s.young, hash)
	}
	delete(s.old, hash)
}

// version prepares the update to pass to [applyWrites] for a version being written to the database.
func (c *readCache) version(key []byte, index uint64, value []byte) newVersion {
	w := newVersion{hash: c.hash(key)}
	if !c.fits(key, value) {
		return w
	}
	s := &c.stripes[w.hash%readStripes]
	s.mu.Lock()
	kept, ok := s.young[w.hash]
	if !ok {
		kept, ok = s.old[w.hash]
	}
	s.mu.Unlock()
	if ok && kept.key == string(key) {
		w.cachedVersion = cachedVersion{kept.key, index, cloned(value)}
	}
	return w
}

// applyWrites updates the cache with the writes of a batch that ends at index. It must be called after the batch is committed
// and before index is published.
func (c *readCache) applyWrites(shard *Shard, versions []newVersion, index uint64) {
	for _, w := range versions {
		s := &c.stripes[w.hash%readStripes]
		s.mu.Lock()
		if w.key != "" {
			s.keep(w.hash, w.cachedVersion, c.stripeBytes)
		} else {
			s.drop(w.hash)
		}
		shard.writes[w.hash%readStripes] = index
		s.mu.Unlock()
	}
}

// markAllWritten records that any of the shard's keys may have been written as late as index, so that older views cannot fill
// the cache.
func (c *readCache) markAllWritten(shard *Shard, index uint64) {
	for i := range c.stripes {
		c.stripes[i].mu.Lock()
		shard.writes[i] = index
		c.stripes[i].mu.Unlock()
	}
}

// forget empties the cache after a shard's records have been replaced. Views that are already open bypass it from then
// on.
func (c *readCache) forget() {
	c.epoch.Add(1)
	for i := range c.stripes {
		s := &c.stripes[i]
		s.mu.Lock()
		s.young, s.old, s.bytes = nil, nil, 0
		s.mu.Unlock()
	}
}

func (c *readCache) metrics() (m CacheMetrics) {
	for i := range c.stripes {
		s := &c.stripes[i]
		s.mu.Lock()
		m.Hits += s.lookups.Hits
		m.Misses += s.lookups.Misses
		s.mu.Unlock()
	}
	return m
}
