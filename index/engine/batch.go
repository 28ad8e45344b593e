package engine

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/blevesearch/bleve/v2/index/scorch"
	bleve "github.com/blevesearch/bleve_index_api"
	"golang.org/x/sync/errgroup"

	"vertebra/index"
)

// run indexes batches until the engine is closed.
func (e *Engine) run() {
	defer close(e.stopped)
	for e.waitForWork() {
		work := startWork(e.options.Spend)
		err := guarded(func() error { return e.indexBatch(work) })
		work.report()
		if errors.Is(err, index.ErrDamaged) {
			e.fail(err)
			return
		}
		if err != nil {
			e.wiped = nil // the batch has not deleted what it listed
			e.counts.failures.Add(1)
			e.log.Error("search index batch failed; will retry", "error", err)
			select {
			case <-e.stop:
			case <-time.After(failurePause):
			}
		}
	}
}

// A batch costs a segment and a merge however small it is, and a search matches a short queue in microseconds. So fewer
// than fewUpdates wait for fewIntervals times the usual interval.
const (
	fewUpdates   = 200
	fewIntervals = 15
)

// waitForWork returns when a batch is due, or false when the engine is closed.
func (e *Engine) waitForWork() bool {
	for {
		var due <-chan time.Time
		e.mu.Lock()
		first, urgent, wait, closed := e.done.next.Load(), e.isUrgent(), e.options.BatchInterval, e.closed
		if e.queued < fewUpdates {
			wait *= fewIntervals
		}
		e.mu.Unlock()
		if first != nil && !closed {
			if wait -= time.Since(first.since); urgent || wait <= 0 {
				return true
			}
			due = time.After(min(wait, e.options.BatchInterval))
		}
		select {
		case <-e.stop:
			return false
		case <-e.kick:
		case <-due:
		}
	}
}

// batch is a set of updates submitted to bleve together.
type batch struct {
	// documents holds the latest update for each bleve ID. A nil value is a deletion.
	documents map[string]*Update
	// steps leave the queue with the batch.
	steps []*step
}

// indexBatch gives the first steps of the queue to bleve and only then removes them from the queue, so that a search finds
// each update in one of the two.
func (e *Engine) indexBatch(work *workTimer) error {
	b, err := e.gather()
	if err != nil {
		return err
	}
	start, positions := time.Now(), map[uint16]uint64{}
	parts := e.divide(b)
	var others errgroup.Group
	for _, ids := range parts[1:] {
		others.Go(func() error {
			work := startWork(e.options.Spend)
			defer work.report()
			return guarded(func() error { return e.bleve.Batch(e.convert(b, ids, work)) })
		})
	}
	if err := others.Wait(); err != nil {
		return err
	}
	if len(parts) > 1 {
		work.since = time.Now() // the others have reported that time
	}
	out := e.convert(b, parts[0], work)
	var flushed []chan struct{}
	for _, s := range b.steps {
		if s.flushed != nil {
			flushed = append(flushed, s.flushed)
		} else {
			positions[s.reached.Shard] = s.reached.Index
		}
	}
	for shard, position := range positions { // beside the documents: they become durable together or not at all
		out.SetInternal(positionKey(shard), binary.BigEndian.AppendUint64(nil, position))
	}
	moved := make(chan struct{})
	defer close(moved)
	out.SetPersistedCallback(func(error) {
		<-moved // or Flush could return while the queue still has what it flushed
		e.counts.persisted.Add(1)
		for shard, position := range positions {
			e.options.OnPersisted(shard, position)
		}
		for _, waiting := range flushed {
			close(waiting)
		}
	})
	if err := e.bleve.Batch(out); err != nil {
		positions, flushed = nil, nil // the next batch has them again
		return err
	}
	e.counts.batches.Add(1)
	e.counts.documents.Add(uint64(len(b.documents)))
	e.counts.batchNanoseconds.Add(int64(time.Since(start)))
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.Copy(e.positions, positions)
	for _, s := range b.steps {
		e.done = s
		e.count(s, -1)
	}
	return nil
}

// RebuildBatch returns the largest number of a rebuild's documents that the engine indexes at once. With the default
// sizes, one merge then gives a segment its final size; smaller segments would be merged twice.
func (e *Engine) RebuildBatch() int { return 4 * e.options.BatchDocuments * e.options.Builders }

// divide returns the IDs of a batch in parts. The first part must be indexed last, together with the positions. The
// others hold the documents of a rebuild, if there are enough for several segments.
func (e *Engine) divide(b batch) [][]string {
	var ordinary, rebuilt []string
	for id, u := range b.documents {
		if u != nil && u.Rebuilds {
			rebuilt = append(rebuilt, id)
		} else {
			ordinary = append(ordinary, id)
		}
	}
	builders := min(e.options.Builders, len(rebuilt)/e.options.BatchDocuments)
	if builders < 2 {
		return [][]string{append(ordinary, rebuilt...)}
	}
	slices.Sort(rebuilt) // neighbouring IDs share prefixes, and bleve looks each one up in every segment
	return slices.AppendSeq([][]string{ordinary}, slices.Chunk(rebuilt, (len(rebuilt)+builders-1)/builders))
}

// convert returns bleve's form of the batch's updates with the given IDs.
func (e *Engine) convert(b batch, ids []string, work *workTimer) *bleve.Batch {
	out, c := bleve.NewBatch(), newConverter()
	out.IndexOps = make(map[string]bleve.Document, len(ids))
	for _, id := range ids {
		u := b.documents[id]
		if u == nil || len(u.Document) == 0 {
			out.Delete(id)
			continue
		}
		out.Update(c.document(id, e.profiles[u.Profile], u.Document))
		work.step()
	}
	return out
}

// gather builds a batch of whole steps from the head of the queue, up to about twice BatchDocuments, or RebuildBatch
// in a rebuild. A wipe can only be a batch's first step. It removes at most WipeDocuments per batch and stays queued until
// it is complete.
func (e *Engine) gather() (b batch, err error) {
	e.mu.Lock()
	s, waiting := e.done.next.Load(), e.queued
	e.mu.Unlock()
	most := e.RebuildBatch()
	b.documents = make(map[string]*Update, min(waiting, most))
	if s.wipe != nil {
		ids, err := e.documentsOf(*s.wipe, e.options.WipeDocuments)
		for _, id := range ids {
			b.documents[id] = nil
		}
		if err != nil || len(ids) == e.options.WipeDocuments {
			return b, err
		}
		b.steps, s, e.wiped = append(b.steps, s), s.next.Load(), nil
	}
	for taken := 0; s != nil && s.wipe == nil && taken < most; s = s.next.Load() {
		for i := range s.updates {
			u := &s.updates[i]
			if !u.SameTerms {
				b.documents[bleveID(u.Slot, u.Profile, u.ID)] = u
			}
			if u.Rebuilds {
				taken++
			} else {
				taken += 2 * e.options.Builders
			}
		}
		b.steps = append(b.steps, s)
	}
	return b, nil
}

// documentsOf returns the bleve IDs of up to limit live documents in the given slots. It continues after the IDs in
// e.wiped, because passing the deleted documents again in each batch would make a wipe quadratic.
func (e *Engine) documentsOf(of slots, limit int) (ids []string, err error) {
	reader, err := e.bleve.Reader()
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	low, end := binary.BigEndian.AppendUint16(nil, of.low), binary.BigEndian.AppendUint16(nil, of.high+1)
	if e.wiped == nil {
		e.wiped = map[uint64]string{}
	}
	for _, segment := range reader.(*scorch.IndexSnapshot).Segments() {
		from := low
		if last, found := e.wiped[segment.Id()]; found {
			from = []byte(last + "\x00")
		}
		dictionary, err := segment.Segment().Dictionary(idField)
		if err != nil {
			return nil, err
		}
		all := dictionary.AutomatonIterator(nil, from, end)
		for entry, err := all.Next(); entry != nil || err != nil; entry, err = all.Next() {
			if err != nil {
				return nil, err
			}
			live, err := dictionary.PostingsList([]byte(entry.Term), segment.Deleted(), nil)
			if err != nil {
				return nil, err
			}
			e.wiped[segment.Id()] = entry.Term
			if live.Count() > 0 {
				if ids = append(ids, entry.Term); len(ids) == limit {
					return ids, nil
				}
			}
		}
	}
	return ids, nil
}

// eachDocument calls visit with the id of each live document of a segment that is
// in set, until visit returns false.
func eachDocument(segment *scorch.SegmentSnapshot, set *roaring.Bitmap, visit func(raw []byte) bool) error {
	for numbers := set.Iterator(); numbers.HasNext(); {
		raw, err := segment.DocID(uint64(numbers.Next()))
		if err != nil {
			return err
		}
		if !visit(raw) {
			return nil
		}
	}
	return nil
}
