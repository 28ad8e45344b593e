package storage

import (
	"bytes"
	"errors"
	"fmt"
	"iter"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// What an element of the queue asks of the search index. The numbers are on disk.
const (
	queuedDocument = 1
	queuedDeletion = 2
	queuedWipe     = 3
)

// Queued is one thing that the search index has to be told.
type Queued struct {
	Index   uint64 // log index
	Ordinal int    // place within the entry
	Key     record.Key
	// Document is the search record of Key from here on; nil when it has none any more, and in tables that are
	// recalled. It is the caller's to keep.
	Document []byte
	// First: in a table that is recalled, the record was not there before.
	First bool
	// Wipe empties the index for the whole shard; Key is zero then.
	Wipe bool
}

func (a *applier) putQueued(kind byte, k record.Key, document []byte) error {
	value := append(a.value[:0], kind)
	value = append(appendKeyValue(value, k), document...)
	return a.putOrdered(spaceQueue, "", &a.queued, value)
}

func cutQueued(key, value []byte) (q Queued, err error) {
	index, ordinal, err := cutIndexed(key)
	if err != nil {
		return q, err
	}
	r := valueReader{record.Cutter{Rest: value}}
	kind := r.Byte()
	q = Queued{Index: index, Ordinal: int(ordinal), Key: r.key(), Wipe: kind == queuedWipe}
	q.First = kind == queuedDeletion && len(r.Rest) > 0
	if kind == queuedDocument {
		q.Document = cloned(r.Rest)
	}
	if kind < queuedDocument || kind > queuedWipe {
		r.Fail()
	}
	return q, r.err()
}

// Queue yields what the entries above from and up to to have for the search index,
// in log order. The queue is this replica's own: no checksum covers it.
func (s *Shard) Queue(from, to uint64) iter.Seq2[Queued, error] {
	return func(yield func(Queued, error) bool) {
		for kv, err := range scan(s.db, indexSpan(spaceQueue, s.id, from, to)) {
			var q Queued
			if err == nil {
				q, err = cutQueued(kv.key, kv.value)
			}
			if !yield(q, err) || err != nil {
				return
			}
		}
	}
}

// DropQueue forgets the queue up to an index, which the search index has on disk. It
// may be called while entries are applied.
func (s *Shard) DropQueue(upTo uint64) error {
	if s.dropped.Load() {
		return fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	upTo = min(upTo, s.AppliedIndex()) // what is not queued yet is not dropped
	from := s.queued.Load()
	if upTo <= from && from != 0 {
		return nil
	}
	// Only what was not dropped before: ranges that all begin at zero would overlap, and
	// pebble keeps every fragment of every one until the next flush.
	r := indexSpan(spaceQueue, s.id, from, upTo)
	if from == 0 {
		r.low = spaceSpan(spaceQueue, s.id).low
	}
	batch := s.db.NewBatch()
	err := deleteSpan(s.db, batch, r)
	if err == nil {
		err = batch.Commit(pebble.NoSync)
	}
	if err = errors.Join(err, batch.Close()); err != nil {
		return fmt.Errorf("storage: queue: %w", err)
	}
	s.queued.CompareAndSwap(from, upTo)
	return nil
}

// deleteSpan deletes what can be read of a span: a few keys each by itself. Who reads first after
// a range was deleted has pebble sort all ranges since the last flush, of all shards. A quiet node
// flushes once a day, drops its queue after each write, and trims its events each minute.
func deleteSpan(from pebble.Reader, batch *pebble.Batch, r span) error {
	const few = 64
	var keys [][]byte
	for kv, err := range scan(from, r) {
		if err != nil {
			return err
		}
		if len(keys) == few { // from the first key, since ranges that overlap are kept in fragments
			return batch.DeleteRange(keys[0], r.high, nil)
		}
		keys = append(keys, bytes.Clone(kv.key))
	}
	for _, key := range keys {
		if err := batch.Delete(key, nil); err != nil {
			return err
		}
	}
	return nil
}
