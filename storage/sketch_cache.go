package storage

import (
	"container/list"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"vertebra/storage/record"
)

const (
	// minSketchedRun is the number of postings from which a run is worth caching.
	minSketchedRun = 16
	// runOverhead is the approximate size of a cached run without its rows.
	runOverhead = 320
)

// sketchCache keeps the sketches of recently sifted runs. A run is a shard's covering postings with one field and value,
// such as the patients born on one day. Testing a cached sketch is dozens of times faster than reading its posting.
//
// A run enters the cache in two steps, so that neither apply nor a search ever waits for the other's scan:
//
//  1. A view that has scanned a long run registers it. From then on, apply adds a row for each posting that it commits.
//  2. A view whose iterator was created after the registration fills in the rows of its own scan. Every posting was
//     either committed before that iterator was created, or is added by apply.
//
// Rows are never changed or removed, so a filled run has the sketch of every version since the state that filled it.
// A run is dropped when too many of its rows may be outdated, and the least recently used runs make room for others.
//
// It also keeps the values of long lists (see record.HasCachedLists), such as the birth dates at a crowded postcode.
// Searches count those rows, so such a run is dropped when it gains a posting, or garbage collection may have taken one.
type sketchCache struct {
	maxBytes int
	// minRun is minSketchedRun, except in tests.
	minRun int
	// clock counts registrations and fills. A view reads it before it creates its iterator. It is written under mu.
	clock atomic.Uint64

	mu      sync.Mutex // guards the fields below and every cachedRun
	runs    map[runKey]*cachedRun
	recent  list.List // of *cachedRun, most recently used first
	bytes   int
	lookups CacheMetrics
}

// runKey identifies a run.
type runKey struct {
	shard *Shard
	field uint16
	value string
}

// cachedRun is a registered or filled run.
type cachedRun struct {
	key        runKey
	element    *list.Element
	summariser Summariser
	// since is the cache's clock at the registration, and then at the fill. Older iterators do not use the run.
	since uint64
	// index, floor and generation identify the shard's state that filled the run.
	filled       bool
	index, floor uint64
	generation   uint32
	rows         sketchRows
	// room is the number of rows that apply may still add.
	room int
}

// sketchRows is an append-only list of sketches and their records. A copy stays valid while the original grows. The
// rows contain no pointers, so the garbage collector does not scan them.
type sketchRows struct {
	sketches []Sketch
	// tails has a length byte, the excerpt and the result of appendPostingOwner for each row.
	tails []byte
	ends  []uint32 // the end of each row's part of tails
}

// add adds the row of a document. It omits an excerpt that is too long.
func (r *sketchRows) add(s Summariser, document, owner []byte) {
	r.tails = append(r.tails, 0)
	start := len(r.tails)
	if s.AppendExcerpt != nil {
		if longer := s.AppendExcerpt(r.tails, document); len(longer)-start <= math.MaxUint8 {
			longer[start-1], r.tails = byte(len(longer)-start), longer
		}
	}
	r.endRow(s.Sketch(document), owner)
}

// addValue adds the row of a posting in a list, unless its value is too long.
func (r *sketchRows) addValue(value, owner []byte) {
	if len(value) > math.MaxUint8 {
		return
	}
	r.tails = append(r.tails, byte(len(value)))
	r.tails = append(r.tails, value...)
	r.endRow(Sketch{}, owner)
}

// endRow completes a row with the rest of its tail.
func (r *sketchRows) endRow(s Sketch, rest []byte) {
	r.sketches, r.tails = append(r.sketches, s), append(r.tails, rest...)
	r.ends = append(r.ends, uint32(len(r.tails)))
}

func (r *sketchRows) tail(i int) []byte {
	if i == 0 {
		return r.tails[:r.ends[0]]
	}
	return r.tails[r.ends[i-1]:r.ends[i]]
}

func (r *sketchRows) excerptAndOwner(i int) (excerpt, owner []byte) {
	tail := r.tail(i)
	end := 1 + int(tail[0])
	return tail[1:end], tail[end:]
}

func (r *sketchRows) size() int {
	return cap(r.sketches)*8*len(Sketch{}) + cap(r.tails) + cap(r.ends)*4
}

func newSketchCache(maxBytes int) *sketchCache {
	return &sketchCache{maxBytes: maxBytes, minRun: minSketchedRun, runs: map[runKey]*cachedRun{}}
}

// find returns a run's rows if v may use them. Otherwise it returns the registered run if v may fill it.
func (c *sketchCache) find(key runKey, v *View) (rows sketchRows, found bool, unfilled *cachedRun) {
	c.mu.Lock()
	defer c.mu.Unlock()
	run := c.runs[key]
	switch {
	case run == nil || v.sketchClock < run.since:
		return sketchRows{}, false, nil
	case !run.filled:
		return sketchRows{}, false, run
	case record.HasCachedLists(key.field) && run.floor < key.shard.Floor():
		c.drop(run)
		return sketchRows{}, false, nil
	}
	c.recent.MoveToFront(run.element)
	return run.rows, v.at >= run.index && v.bounds.Generation == run.generation, nil
}

// countLookUp counts a result of find for a run of covering postings.
func (c *sketchCache) countLookUp(found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lookups.count(found)
}

// register adds an unfilled run that was found to have the given number of postings, unless it is too short.
func (c *sketchCache) register(key runKey, postings int, s Summariser) {
	if postings < c.minRun {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs[key] != nil {
		return
	}
	run := &cachedRun{key: key, summariser: s, since: c.clock.Add(1), room: postings/2 + minSketchedRun}
	run.element, c.runs[key] = c.recent.PushFront(run), run
	c.grow(runOverhead)
}

// fits reports whether rows are few enough to cache without displacing most other runs.
func (c *sketchCache) fits(rows *sketchRows) bool { return rows.size() <= c.maxBytes/2 }

// hasSpace reports whether a tenth of the cache is free.
func (c *sketchCache) hasSpace() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes < c.maxBytes/10*9
}

// fill completes a registered run with the rows of a whole scan of the given state.
func (c *sketchCache) fill(run *cachedRun, rows sketchRows, state shardMeta) {
	// The copies have no spare capacity, which could double the run's size.
	rows = sketchRows{slices.Clone(rows.sketches), slices.Clone(rows.tails), slices.Clone(rows.ends)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs[run.key] != run || run.filled {
		return
	}
	added := run.rows
	for i, s := range added.sketches {
		rows.endRow(s, added.tail(i))
	}
	run.rows, run.filled, run.since = rows, true, c.clock.Add(1)
	run.index, run.floor, run.generation = state.index, state.floor, state.Generation
	c.recent.MoveToFront(run.element)
	c.grow(rows.size() - added.size())
}

// applyWrites adds the documents of a batch to their runs. It must be called after the batch is committed and before its
// index is published.
func (c *sketchCache) applyWrites(shard *Shard, writes []*record.Write) {
	if len(writes) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var owner []byte
	for _, w := range writes {
		for _, p := range w.Postings {
			if record.HasCachedLists(p.Field) {
				c.dropList(shard, p)
			}
			if !p.Covers {
				continue
			}
			switch run := c.runs[runKey{shard, p.Field, string(p.Value)}]; {
			case run == nil:
			case run.room == 0:
				c.drop(run)
			default:
				before := run.rows.size()
				owner = appendPostingOwner(owner[:0], w.Key)
				run.rows.add(run.summariser, w.Document, owner)
				run.room--
				c.grow(run.rows.size() - before)
			}
		}
	}
}

// dropList drops the run of a posting's list, if there is one. The caller holds c.mu.
func (c *sketchCache) dropList(shard *Shard, p record.Posting) {
	if run := c.runs[runKey{shard, p.Field, string(listOf(p.Value))}]; run != nil {
		c.drop(run)
	}
}

// forget drops a shard's runs after its postings have changed other than by writes and garbage collection.
func (c *sketchCache) forget(id ShardID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, run := range c.runs {
		if key.shard.id == id {
			c.drop(run)
		}
	}
}

// grow accounts for more memory, and evicts runs to stay within the limit. The caller holds c.mu.
func (c *sketchCache) grow(bytes int) {
	for c.bytes += bytes; c.bytes > c.maxBytes; {
		c.drop(c.recent.Back().Value.(*cachedRun))
	}
}

// drop removes a run. The caller holds c.mu.
func (c *sketchCache) drop(run *cachedRun) {
	delete(c.runs, run.key)
	c.recent.Remove(run.element)
	c.bytes -= runOverhead + run.rows.size()
}

func (c *sketchCache) metrics() CacheMetrics {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lookups
}
