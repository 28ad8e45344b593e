package index

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/blevesearch/bleve/v2/index/scorch"
	bleve "github.com/blevesearch/bleve_index_api"
)

// run makes batches until the engine is closed.
func (e *Engine) run() {
	defer close(e.done)
	for e.waitForWork() {
		for more := true; more; {
			err := guarded(func() (err error) {
				more, err = e.indexBatch()
				return err
			})
			if errors.Is(err, ErrDamaged) {
				e.fail(err)
				return
			}
			if err != nil {
				e.counts.failures.Add(1)
				e.log.Error("search index batch", "error", err)
				select {
				case <-e.stop:
				case <-time.After(e.options.BatchInterval):
				}
			}
			select {
			case <-e.stop:
				return
			default:
			}
		}
	}
}

// A batch costs a segment and a merge however small it is, and a search matches a short queue in microseconds. So fewer
// than fewUpdates wait for fewIntervals times the usual interval.
const (
	fewUpdates   = 200
	fewIntervals = 60
)

// waitForWork returns when a batch is due, or false when the engine is closed.
func (e *Engine) waitForWork() bool {
	select {
	case <-e.stop:
		return false
	case <-e.kick:
	}
	timer := time.NewTimer(e.options.BatchInterval)
	defer timer.Stop()
	for intervals := 0; intervals < fewIntervals; {
		e.mu.Lock()
		urgent := e.queued >= e.options.BatchDocuments && !e.stuck || len(e.resets) > 0 || len(e.flush) > 0
		due := intervals > 0 && (e.queued >= min(fewUpdates, e.options.QueueLimit) || e.stuck)
		e.mu.Unlock()
		if urgent || due {
			return true
		}
		select {
		case <-e.stop:
			return false
		case <-e.kick:
		case <-timer.C:
			intervals++
			timer.Reset(e.options.BatchInterval)
		}
	}
	return true
}

// batch is what goes to bleve at once.
type batch struct {
	// documents are the newest states, by bleve's id.
	documents map[string]*Update
	// shards are those whose queue the batch moves, or which it empties.
	shards map[uint16]*shardBatch
	// taken is how many updates leave the queue with the batch.
	taken int
	// flushed are waiters for everything that is advanced; the batch is the last they need.
	flushed []chan struct{}
	// more: there is more to be indexed already.
	more bool
	// moved is closed when the queues have been moved behind the batch.
	moved chan struct{}
}

// shardBatch is one shard's part of a batch.
type shardBatch struct {
	queue    *shardQueue
	next     cursor
	taken    int
	position uint64
	// wipe: the batch empties the shard before its updates.
	wipe bool
	// reset, when not nil: the shard is being forgotten; closed when that is on disk.
	reset chan struct{}
	// partly: not all documents of the shard could be removed in this batch.
	partly bool
}

// indexBatch takes what is visible from the queue, gives it to bleve and only then
// removes it from the queue, so that a search finds it in one of them. It reports
// whether there is more to do at once.
func (e *Engine) indexBatch() (more bool, err error) {
	b := e.gather()
	if err := e.wipe(b); err != nil {
		e.giveBack(b)
		return true, err
	}
	if len(b.shards) == 0 && len(b.flushed) == 0 {
		return false, nil
	}
	start := time.Now()
	if err := e.index.Batch(e.bleveBatch(b)); err != nil {
		e.giveBack(b)
		return true, err
	}
	e.counts.batches.Add(1)
	e.counts.documents.Add(uint64(len(b.documents)))
	e.counts.batchNanoseconds.Add(int64(time.Since(start)))

	e.mu.Lock()
	defer e.mu.Unlock()
	defer close(b.moved)
	taken := 0
	for id, part := range b.shards {
		switch {
		case part.partly:
			b.more = true
		case part.reset != nil:
			delete(e.resets, id)
		case part.queue == e.shards[id]: // not forgotten meanwhile
			part.queue.next, part.queue.position = part.next, part.position
			taken += part.taken
		}
	}
	e.dequeued(taken)
	return b.more, nil
}

// gather takes up to BatchLimit updates from the shards' queues. The queues stay
// as they are until bleve has the batch.
func (e *Engine) gather() *batch {
	e.mu.Lock()
	defer e.mu.Unlock()
	b := &batch{documents: map[string]*Update{}, shards: map[uint16]*shardBatch{}, moved: make(chan struct{})}
	for id, q := range e.shards {
		if done, ok := e.resets[id]; ok {
			b.shards[id] = &shardBatch{queue: q, next: q.next, reset: done}
			continue
		}
		part := &shardBatch{queue: q, next: q.next, position: q.advanced}
		for u := part.next.peek(); u != nil && u.Index <= q.advanced; u = part.next.peek() {
			if b.taken >= e.options.BatchLimit {
				b.more = true
				part.position = max(q.position, u.Index-1)
				break
			}
			if u.Wipe {
				part.wipe = true
				b.forget(u.Shard)
			} else {
				b.documents[bleveID(u.Shard, u.Profile, u.ID)] = u
			}
			part.next.skip()
			part.taken++
			b.taken++
		}
		if part.taken > 0 || part.position > q.position {
			b.shards[id] = part
		}
	}
	if !b.more {
		b.flushed, e.flush = e.flush, nil
	}
	if b.taken == 0 && len(b.flushed) == 0 && len(e.resets) == 0 {
		clear(b.shards) // positions alone are not worth a write
		if e.queued > 0 {
			e.stuck = true // above the visible index: look again after an interval
			e.wake()
		}
	}
	return b
}

// forget removes a shard's documents from the batch.
func (b *batch) forget(shard uint16) {
	for id, u := range b.documents {
		if u.Shard == shard {
			delete(b.documents, id)
		}
	}
}

// wipe adds to the batch the removal of the documents that bleve has of the shards
// that are to be emptied. Of a shard with more than WipeDocuments it removes only
// those, and leaves the shard's queue and position before the wipe: the next batch, or
// the first after a crash, meets the same updates, and by then fewer documents.
func (e *Engine) wipe(b *batch) error {
	for shard, part := range b.shards {
		if !part.wipe && part.reset == nil {
			continue
		}
		ids, err := e.documentsOf(shard, e.options.WipeDocuments)
		if err != nil {
			return err
		}
		if part.partly = len(ids) == e.options.WipeDocuments; part.partly {
			b.forget(shard)
			b.taken -= part.taken
			b.more = true
			part.next, part.taken, part.position = part.queue.next, 0, part.queue.position
			e.giveBack(b)
		}
		for _, id := range ids {
			if b.documents[id] == nil {
				b.documents[id] = &Update{Shard: shard}
			}
		}
	}
	return nil
}

// documentsOf returns the bleve ids of at most limit documents of a shard.
func (e *Engine) documentsOf(shard uint16, limit int) (ids []string, err error) {
	reader, err := e.index.Reader()
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	for _, segment := range reader.(*scorch.IndexSnapshot).Segments() {
		e := evaluation{segment: segment}
		live, err := e.meeting([]requirement{{terms: []string{shardTerm(shard)}}})
		if err != nil {
			return nil, err
		}
		err = eachDocument(segment, live, func(raw []byte) bool {
			ids = append(ids, string(raw))
			return len(ids) < limit
		})
		if err != nil || len(ids) == limit {
			return ids, err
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

// bleveBatch turns the batch into bleve's, with the positions beside the documents:
// they become durable together or not at all.
func (e *Engine) bleveBatch(b *batch) *bleve.Batch {
	out := bleve.NewBatch()
	for id, u := range b.documents {
		if len(u.Document) == 0 {
			out.Delete(id)
			continue
		}
		terms := e.profiles[u.Profile].frequencies(u.Shard, u.Document)
		out.Update(&bleveDocument{id: id, fields: [2]bleveField{
			{name: termField, options: bleve.IndexField | bleve.SkipFreqNorm, terms: terms},
			{name: idField, options: bleve.IndexField | bleve.StoreField | bleve.SkipFreqNorm, value: []byte(id)},
		}})
	}
	positions := map[uint16]uint64{}
	for shard, part := range b.shards {
		switch {
		case part.reset != nil:
			out.DeleteInternal(positionKey(shard))
		case !part.partly:
			out.SetInternal(positionKey(shard), binary.BigEndian.AppendUint64(nil, part.position))
			positions[shard] = part.position
		}
	}
	out.SetPersistedCallback(func(error) {
		// The batch can be on disk before the queues were moved: Flush would return while the
		// queue still had what it flushed.
		<-b.moved
		e.counts.persisted.Add(1)
		for shard, position := range positions {
			e.options.OnPersisted(shard, position)
		}
		for _, waiting := range b.flushed {
			close(waiting)
		}
		for _, part := range b.shards {
			if part.reset != nil && !part.partly {
				close(part.reset)
			}
		}
	})
	return out
}

// dequeued counts updates out and lets in who waited for room. e.mu is held.
func (e *Engine) dequeued(n int) {
	e.queued -= n
	close(e.room)
	e.room = make(chan struct{})
	if e.queued > 0 {
		e.wake()
	}
}

// giveBack lets a later batch answer the callers of Flush that waited for this one.
func (e *Engine) giveBack(b *batch) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.flush = slices.Concat(b.flushed, e.flush)
	b.flushed = nil
}
