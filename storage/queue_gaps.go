package storage

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// gaps caches the empty ranges of queue tables (see record.Table.IsQueue), so that scans can skip deleted records.
// Tombstones can persist for a long time: garbage collection waits for unreachable nodes, and compaction comes later
// still.
//
// A deleted queue record never returns, and new records sort after all earlier log indexes. A range that one view finds
// empty, up to its own index, is therefore empty in every later view. The cache is not persisted, so the first scan of
// each queue after startup reads every tombstone.
type gaps struct {
	mu sync.Mutex
	of map[string][]gap // by queue key prefix; slices are copy-on-write
}

// gap is a key range [low, high) that is empty in all views at or above the log index since.
type gap struct {
	low, high []byte
	since     uint64
	cost      int // iterator steps saved by skipping it
}

const (
	// gapCost is the minimum number of wasted iterator steps for which a gap is cached.
	gapCost = 64
	// maxGaps limits the gaps per queue and maxGapQueues the number of queues, for a total of a few megabytes.
	maxGaps, maxGapQueues = 16, 10_000
)

// at returns the queue's gaps that are valid at index, in key order.
func (g *gaps) at(queue []byte, index uint64) []gap {
	g.mu.Lock()
	known := g.of[string(queue)]
	g.mu.Unlock()
	if slices.ContainsFunc(known, func(of gap) bool { return of.since > index }) {
		return slices.DeleteFunc(slices.Clone(known), func(of gap) bool { return of.since > index })
	}
	return known
}

// add caches a gap, merging it with any that it touches.
func (g *gaps) add(queue []byte, found gap) {
	g.mu.Lock()
	defer g.mu.Unlock()
	known := make([]gap, 0, maxGaps+1)
	for _, of := range g.of[string(queue)] {
		if bytes.Compare(of.high, found.low) < 0 || bytes.Compare(found.high, of.low) < 0 {
			known = append(known, of)
			continue
		}
		if bytes.Compare(of.low, found.low) < 0 {
			found.low = of.low
		}
		if bytes.Compare(of.high, found.high) > 0 {
			found.high = of.high
		}
		found.since, found.cost = max(found.since, of.since), found.cost+of.cost
	}
	known = append(known, found)
	if len(known) > maxGaps {
		least := 0
		for i := range known {
			if known[i].cost < known[least].cost {
				least = i
			}
		}
		known = slices.Delete(known, least, least+1)
	}
	slices.SortFunc(known, func(a, b gap) int { return bytes.Compare(a.low, b.low) })
	if g.of == nil {
		g.of = map[string][]gap{}
	}
	if _, has := g.of[string(queue)]; !has && len(g.of) == maxGapQueues {
		for other := range g.of { // evict an arbitrary queue
			delete(g.of, other)
			break
		}
	}
	g.of[string(queue)] = known
}

// gapEnd returns the end of the gap that contains key, or nil.
func gapEnd(known []gap, key []byte) []byte {
	for i := range known {
		if bytes.Compare(key, known[i].low) < 0 {
			return nil
		}
		if bytes.Compare(key, known[i].high) < 0 {
			return known[i].high
		}
	}
	return nil
}

// queueWalk scans a queue in one view.
type queueWalk struct {
	view  *View
	queue []byte
	known []gap
	it    iterator
	// empty is the start of the current run without live records, and passed is the iterator's step count at that
	// point.
	empty  []byte
	passed int
}

// queued yields a queue's records with keys >= low.
func (v *View) queued(queue []byte, low []byte) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		s := within(queue)
		s.low = low
		it, err := v.clone(s)
		if err != nil {
			yield(record.Record{}, err)
			return
		}
		w := queueWalk{view: v, queue: queue, known: v.shard.store.gaps.at(queue, v.at), it: it, empty: low}
		more := w.run(yield)
		// An iterator's Close returns the error that stopped it.
		if err := it.Close(); err != nil && more {
			yield(record.Record{}, err)
		}
	}
}

// run performs the scan. It returns false if yield must not be called again.
func (w *queueWalk) run(yield func(record.Record, error) bool) (more bool) {
	// next is the key after the current record's versions. kept is the buffer that w.empty may still be using.
	var next, kept []byte
	ok := w.enter(w.empty)
	for ok {
		key := w.it.Key()
		if versionOf(key) > w.view.at {
			ok = w.it.SeekGE(appendVersion(bytes.Clone(key[:len(key)-versionLen]), w.view.at))
			continue
		}
		value, err := w.it.ValueAndErr()
		var r record.Record
		if err == nil {
			r, err = w.view.cutVersion(pair{key: key, value: value})
		}
		if err != nil {
			yield(record.Record{}, err)
			return false
		}
		of := key[:len(key)-versionLen]
		next = appendAfterRecord(next[:0], of)
		after := next
		if r.Version != 0 {
			w.learn(of) // exclude the version, since a future deletion sorts before it
			if !yield(r, nil) {
				return false
			}
			w.empty = after
			next, kept = kept, next
		}
		if gapEnd(w.known, after) != nil {
			ok = w.enter(after)
		} else {
			ok = w.it.NextPrefix()
		}
	}
	if w.it.Error() == nil {
		w.learn(within(w.queue).high)
	}
	return true
}

// enter seeks to key, or to the end of the gap that contains it.
func (w *queueWalk) enter(key []byte) bool {
	if end := gapEnd(w.known, key); end != nil {
		key = end
	}
	return w.it.SeekGE(key)
}

// steps returns the number of keys that the iterator has stepped over, including tombstones.
func (w *queueWalk) steps() int {
	stats := w.it.Stats()
	return stats.ForwardStepCount[pebble.InternalIterCall]
}

// learn caches the range since the last live record if it was expensive to scan. The range is clipped where records
// newer than the view could appear.
func (w *queueWalk) learn(end []byte) {
	steps := w.steps()
	cost := steps - w.passed
	w.passed = steps
	if cost < gapCost {
		return
	}
	newer := appendEscaped(bytes.Clone(w.queue), binary.BigEndian.AppendUint64(nil, w.view.at+1))
	if bytes.Compare(newer, end) < 0 {
		end = newer
	}
	if bytes.Compare(w.empty, end) < 0 {
		w.view.shard.store.gaps.add(w.queue, gap{low: bytes.Clone(w.empty), high: bytes.Clone(end), since: w.view.at, cost: cost})
	}
}
