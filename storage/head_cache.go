package storage

const (
	// A store's head caches take about an eighth of Options.CacheBytes together, and at most maxHeadCacheBytes.
	maxHeadCacheBytes = 32 << 20
	// headCacheShares is the number of shards beyond which each one's share stops shrinking.
	headCacheShares = 32
)

// headCache caches the newest versions of recently written or checked records, without their bodies. Only the applying
// goroutine uses it. Recently written records tend to be written again, and seeking them in a memtable much larger than
// the CPU cache would dominate the cost of apply.
//
// The cache always agrees with the database at the applied index in the field at. An import changes that index and so
// invalidates it, and a wipe clears it. Garbage collection removes a record's newest version only if it is a deletion,
// and deletions are not cached.
//
// It uses two generations instead of an LRU list: when the young one is full, the old one is dropped. Entries therefore
// need no list pointers.
type headCache struct {
	young, old map[string]cachedHead
	bytes      int    // approximate size of young
	at         uint64 // applied index at which the cache is valid
}

// cachedHead is a head with its document in stored form.
type cachedHead struct {
	versionHeader
	index    uint64
	document string // an encoded documentValue, or "" if unknown
}

// headOverhead is the approximate size of a cache entry, excluding its key and document.
const headOverhead = 96

func (c *headCache) get(key []byte) (h cachedHead, ok bool) {
	if h, ok = c.young[string(key)]; !ok {
		h, ok = c.old[string(key)]
	}
	return h, ok
}

// put caches h, keeping the total size near the given limit. If h is a deletion, the key is evicted instead.
func (c *headCache) put(key string, h cachedHead, most int) {
	if h.deleted() {
		delete(c.young, key)
		delete(c.old, key)
		return
	}
	if c.bytes > most/2 {
		c.old, c.young, c.bytes = c.young, nil, 0
	}
	if c.young == nil {
		c.young = make(map[string]cachedHead)
	}
	before, ok := c.young[key]
	if !ok {
		c.bytes += len(key) + headOverhead
	}
	c.young[key] = h
	c.bytes += len(h.document) - len(before.document)
}

// forget empties the cache.
func (c *headCache) forget() { *c = headCache{} }

// cacheHeads adds the heads of a committed batch to the cache.
func (a *applier) cacheHeads() {
	if a.wiped {
		a.shard.heads.forget()
		return
	}
	store := a.shard.store
	store.mu.Lock()
	most := store.headCacheBytes / min(max(len(store.shards), 1), headCacheShares)
	store.mu.Unlock()
	a.shard.heads.at = a.next.index
	for key, h := range a.heads {
		a.shard.heads.put(key, cachedHead{h.versionHeader, h.index, h.encoded}, most)
	}
}
