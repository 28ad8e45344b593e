package storage

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"vertebra/storage/record"
)

const (
	// minPostingGapCost is the number of iterator steps that a gap must save to be cached.
	minPostingGapCost = 16
	// maxPostingGaps and maxRecentPostings limit a shard's cache to about a megabyte.
	maxPostingGaps, maxRecentPostings = 4096, 1024
)

// postingGaps caches the ranges of a shard's work lists in which no posting is current. When a record leaves a list, its
// posting stays until the old version is collected, which takes years in a table with history, and is then a tombstone
// until compaction. Without the cache, a scan would pay for every record that has ever left the list.
//
// Unlike a queue (see gaps), a list can gain an entry anywhere. A gap stays empty from its index onwards because:
//
//   - Apply cuts each posting out of the gaps before it publishes the posting's index.
//   - A scan's gap is cut by the postings applied since the scan's view, and is discarded if those are no longer known.
//   - The cache is cleared when postings change in any other way: by a split, a merge, a wipe or an import.
//
// The cache is not persisted, so the first scan of each list after startup reads all its postings.
type postingGaps struct {
	// list is replaced under mu. A view loads it when it is opened, so that newer views cannot take its gaps away.
	list atomic.Pointer[gapList]

	mu sync.Mutex
	// recent holds every work list posting that was applied above the index horizon, in log order.
	recent  []appliedPosting
	horizon uint64
	// bounds and epoch are those of the shard and the read cache when the gaps were last cleared.
	bounds Bounds
	epoch  uint64
}

type appliedPosting struct {
	key   []byte
	index uint64
}

// gapList is an immutable list of disjoint gaps in key order.
type gapList []*gap

// search returns the position of the first gap that ends after key.
func (l gapList) search(key []byte) int {
	return sort.Search(len(l), func(i int) bool { return bytes.Compare(l[i].high, key) > 0 })
}

// without splits the gap that contains key, and reports whether there is one. Each part is assumed to save half the
// steps, so the empty parts between successive new postings are soon dropped.
func (l gapList) without(key []byte) (gapList, bool) {
	i := l.search(key)
	if i == len(l) || bytes.Compare(key, l[i].low) < 0 {
		return l, false
	}
	g := l[i]
	parts := slices.DeleteFunc(gapList{
		{low: g.low, high: key, since: g.since, cost: g.cost / 2},
		{low: appendPostingSuccessor(nil, key), high: g.high, since: g.since, cost: g.cost / 2},
	}, func(part *gap) bool { return part.cost < minPostingGapCost || bytes.Compare(part.low, part.high) >= 0 })
	return slices.Concat(l[:i], parts, l[i+1:]), true
}

// with adds a gap, merging it with those that it overlaps.
func (l gapList) with(g gap) gapList {
	first := l.search(g.low)
	end := first
	for ; end < len(l) && bytes.Compare(l[end].low, g.high) < 0; end++ {
		if bytes.Compare(l[end].low, g.low) < 0 {
			g.low = l[end].low
		}
		if bytes.Compare(l[end].high, g.high) > 0 {
			g.high = l[end].high
		}
		g.since, g.cost = max(g.since, l[end].since), max(g.cost, l[end].cost)
	}
	return slices.Concat(l[:first], gapList{&g}, l[end:])
}

// appendPostingSuccessor appends the lowest key above a posting's key.
func appendPostingSuccessor(b, key []byte) []byte { return append(append(b, key...), 0) }

func (c *postingGaps) load() gapList {
	if l := c.list.Load(); l != nil {
		return *l
	}
	return nil
}

// store publishes a new list, evicting the least valuable gap if it is too long. The caller holds c.mu.
func (c *postingGaps) store(l gapList) {
	if len(l) > maxPostingGaps {
		i := slices.Index(l, slices.MinFunc(l, func(a, b *gap) int { return cmp.Compare(a.cost, b.cost) }))
		l = slices.Delete(l, i, i+1)
	}
	c.list.Store(&l)
}

// add caches a gap that a view with the given epoch has found at the index found.since.
func (c *postingGaps) add(found gap, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found.since < c.horizon || epoch < c.epoch {
		return
	}
	parts := gapList{&found}
	newer := sort.Search(len(c.recent), func(i int) bool { return c.recent[i].index > found.since })
	for _, p := range c.recent[newer:] {
		parts, _ = parts.without(p.key)
	}
	for _, part := range parts {
		c.store(c.load().with(*part))
	}
}

// applyPosting records that a record has a posting from the given log index onwards.
func (c *postingGaps) applyPosting(shard ShardID, p record.Posting, k record.Key, index uint64) {
	if !record.IsWorkList(p.Field) {
		return
	}
	key := appendPosting(nil, shard, p, k)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.recent) == maxRecentPostings {
		c.horizon = c.recent[maxRecentPostings/2-1].index
		c.recent = slices.Delete(c.recent, 0, maxRecentPostings/2)
	}
	c.recent = append(c.recent, appliedPosting{key, index})
	if l, changed := c.load().without(key); changed {
		c.store(l)
	}
}

// advance must be called before a state is published. It clears the cache if the state is the shard's first, if the
// bounds have changed, or if a wipe or an import has raised the read cache's epoch.
func (c *postingGaps) advance(state shardMeta, epoch uint64) (cleared bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.list.Load() != nil && c.bounds == state.Bounds && c.epoch == epoch {
		return false
	}
	c.recent, c.horizon, c.bounds, c.epoch = nil, state.index, state.Bounds, epoch
	c.store(nil)
	return true
}
