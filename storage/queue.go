package storage

import (
	"bytes"
	"errors"
	"fmt"
	"iter"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// Kinds of index queue entry. The numbers are stored on disk.
const (
	queuedDocument = 1
	queuedDeletion = 2
	queuedWipe     = 3
	// queuedSameTerms is a queuedDocument with IndexUpdate.SameTerms.
	queuedSameTerms = 4
)

// IndexUpdate is a pending update to the search index.
type IndexUpdate struct {
	Index   uint64 // log index
	Ordinal int    // position within the entry
	Key     record.Key
	// Document is a copy of Key's new search document. It is nil if the document was removed, and for tables that feed
	// the recall index.
	Document []byte
	// SameTerms reports that Document has the same terms as the previous document. See [Shard.CompareTerms].
	SameTerms bool
	// First reports that the record is new. It is set only for tables that feed the recall index.
	First bool
	// Wipe removes the whole shard from the index. If it is set, Key is zero.
	Wipe bool
}

// SameTermsFunc reports whether the search index would store the same terms for two documents of a table.
type SameTermsFunc func(table record.Table, before, after []byte) bool

// CompareTerms makes later writes set IndexUpdate.SameTerms by the given function. Release 0.3 cannot read an update
// for which it returns true.
func (s *Shard) CompareTerms(same SameTermsFunc) { s.sameTerms.Store(&same) }

// queueDocument queues the document of a write that replaces h.
func (a *applier) queueDocument(w *record.Write, h *head) error {
	same := a.shard.sameTerms.Load()
	if same != nil && w.Reindexes == 0 && isSearched(h) && (*same)(w.Key.Table, h.document, w.Document) {
		return a.putQueued(queuedSameTerms, w.Key, w.Document)
	}
	return a.putQueued(queuedDocument, w.Key, w.Document)
}

func (a *applier) putQueued(kind byte, k record.Key, document []byte) error {
	value := append(a.value[:0], kind)
	value = append(appendKeyValue(value, k), document...)
	return a.putOrdered(spaceQueue, "", &a.queued, value)
}

func cutQueued(key, value []byte) (q IndexUpdate, err error) {
	index, ordinal, err := cutIndexed(key)
	if err != nil {
		return q, err
	}
	r := valueReader{record.Decoder{Rest: value}}
	kind := r.Byte()
	q = IndexUpdate{Index: index, Ordinal: int(ordinal), Key: r.key(), Wipe: kind == queuedWipe}
	q.First = kind == queuedDeletion && len(r.Rest) > 0
	if q.SameTerms = kind == queuedSameTerms; q.SameTerms || kind == queuedDocument {
		q.Document = cloned(r.Rest)
	}
	if kind < queuedDocument || kind > queuedSameTerms {
		r.Fail()
	}
	return q, r.err()
}

// Queue yields the search index updates for log indexes in (from, to], in log order. The queue is local to this replica
// and is not covered by checksums.
func (s *Shard) Queue(from, to uint64) iter.Seq2[IndexUpdate, error] {
	return func(yield func(IndexUpdate, error) bool) {
		for kv, err := range scan(s.db, indexSpan(spaceQueue, s.id, from, to)) {
			var q IndexUpdate
			if err == nil {
				q, err = cutQueued(kv.key, kv.value)
			}
			if !yield(q, err) || err != nil {
				return
			}
		}
	}
}

// DropQueue removes the queue entries at or below upTo, which must be durable in the search index. It may be called
// concurrently with Apply.
func (s *Shard) DropQueue(upTo uint64) error {
	if s.dropped.Load() {
		return fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	upTo = min(upTo, s.AppliedIndex()) // do not skip entries that are yet to be queued
	from := s.queued.Load()
	if upTo <= from && from != 0 {
		return nil
	}
	// Start after the previous deletion. Ranges starting at zero would all overlap, and pebble keeps every fragment of
	// each until the next flush.
	r := indexSpan(spaceQueue, s.id, from, upTo)
	if from == 0 {
		r.low = spaceSpan(spaceQueue, s.id).low
	}
	batch := pebbleOf(s.db).NewBatch()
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

// deleteSpan deletes the keys in r that are visible through from, using point deletions if there are only a few. After
// a range deletion, the next read makes pebble sort every range tombstone since the last flush. These would accumulate
// on a quiet node, which flushes daily but drops its queue after every write and trims events every minute.
func deleteSpan(from keyReader, batch *pebble.Batch, r span) error {
	const few = 64
	var keys [][]byte
	for kv, err := range scan(from, r) {
		if err != nil {
			return err
		}
		if len(keys) == few { // start at the first key, to avoid overlapping earlier tombstones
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
