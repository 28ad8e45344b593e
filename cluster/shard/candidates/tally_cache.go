package candidates

import (
	"cmp"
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

// TallyCache holds each shard's part of the recent tallies of one store. A part is valid until a record enters, leaves or
// changes in the lists that it has read, so a change to a long list costs a scan of one shard. The zero value is ready
// to use, and safe for concurrent use.
type TallyCache struct {
	mu sync.Mutex
	// When young is full, it replaces old. bytes is its estimated size.
	young, old map[tallyKey]*cachedPart
	bytes      int
}

// tallyKey identifies a query and a shard.
type tallyKey struct {
	name, args string
	shard      storage.ShardID
}

type cachedPart struct {
	version storage.ListVersion
	part    *shardTally
}

// get returns the part that was computed for a version of its lists, or nil.
func (c *TallyCache) get(q *index.Query, version storage.ListVersion) *shardTally {
	key := tallyKey{q.Name, string(q.Args), version.Shard}
	c.mu.Lock()
	defer c.mu.Unlock()
	if found := cmp.Or(c.young[key], c.old[key]); found != nil && found.version == version {
		return found.part
	}
	return nil
}

func (c *TallyCache) put(q *index.Query, version storage.ListVersion, part *shardTally) {
	const entryBytes, itemBytes = 256, 96
	items := len(part.totals.Groups) + cap(part.totals.First) + len(part.totals.Apart)
	size := entryBytes + len(q.Args) + items*itemBytes
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.young == nil || c.bytes+size > tallyGenerationBytes {
		c.young, c.old, c.bytes = map[tallyKey]*cachedPart{}, c.young, 0
	}
	c.young[tallyKey{q.Name, string(q.Args), version.Shard}] = &cachedPart{version, part}
	c.bytes += size
}
