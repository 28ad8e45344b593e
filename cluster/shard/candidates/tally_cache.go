package candidates

import (
	"sync"

	"vertebra/index"
	"vertebra/storage"
)

const (
	// minCachedPostings is the number of postings that a part of a tally must have read to be cached.
	minCachedPostings = 128
	// tallyGenerationBytes limits each of the two generations of a [TallyCache].
	tallyGenerationBytes = 8 << 20
)

// TallyCache holds each shard's part of the recent tallies of one store. A search applies the later changes to a part's
// lists, so a long list that is in use is not read again. The zero value is ready to use, and safe for concurrent use.
type TallyCache struct {
	mu sync.Mutex
	// When young is full, it replaces old. bytes is its estimated size.
	young, old map[tallyKey]cachedPart
	bytes      int
}

// tallyKey identifies a query and a shard.
type tallyKey struct {
	name, args string
	shard      storage.ShardID
}

// cachedPart is a part, and the state of the shard that it describes.
type cachedPart struct {
	mark storage.ListMark
	part *shardTally
}

func (c *TallyCache) get(q *index.Query, shard storage.ShardID) (cachedPart, bool) {
	key := tallyKey{q.Name, string(q.Args), shard}
	c.mu.Lock()
	defer c.mu.Unlock()
	cached, found := c.young[key]
	if !found {
		cached, found = c.old[key]
	}
	return cached, found
}

func (c *TallyCache) put(q *index.Query, shard storage.ShardID, cached cachedPart) {
	key := tallyKey{q.Name, string(q.Args), shard}
	size := key.sizeWith(cached.part)
	c.mu.Lock()
	defer c.mu.Unlock()
	if replaced, found := c.young[key]; found {
		c.bytes -= key.sizeWith(replaced.part)
	}
	if c.young == nil || c.bytes+size > tallyGenerationBytes {
		c.young, c.old, c.bytes = map[tallyKey]cachedPart{}, c.young, 0
	}
	c.young[key] = cached
	c.bytes += size
}

// sizeWith estimates the size of an entry.
func (k tallyKey) sizeWith(part *shardTally) int {
	const entryBytes, itemBytes = 256, 96
	items := len(part.totals.Groups) + cap(part.totals.First) + len(part.totals.Apart)
	return entryBytes + len(k.args) + items*itemBytes
}
