package storage

import (
	"bytes"
	"errors"
	"fmt"
	"iter"

	"vertebra/storage/record"
)

// View is a read-only view of a shard at one log index. It pins database resources, so it should last no longer than a
// request. It is not safe for concurrent use. Its iterators may be nested, and must not be used after Close.
type View struct {
	shard    *Shard
	bounds   *Bounds // read before the iterator was created
	at       uint64
	epoch    uint64  // read cache epoch when the view was opened
	installs uint64  // the shard's count of installations when the view was opened
	gaps     gapList // the shard's postingGaps when the view was opened
	key      []byte  // scratch
	// iterators points to own, which is opened lazily (see LazyView), or to those of a [ViewGroup].
	*iterators
	own iterators
	// outgrown is set if a merge occurred between reading bounds and creating the iterator. Records are still readable,
	// but postings may have moved.
	outgrown bool
	timer    ReadTimer // may be nil
}

// View opens a view of the shard at a log index. The caller must close it. View returns [ErrNotApplied] if the index
// has not been applied, [record.ErrCollected] if it is below the floor, [ErrDropped] if the shard has been removed, and
// [ErrClosed] if the store is closed.
//
// A view reads through one pebble iterator and its clones, so it is unaffected by concurrent garbage collection or a
// wipe. A pebble snapshot would give the same isolation but would hold back compaction throughout the store.
func (s *Shard) View(at uint64) (*View, error) {
	v, err := s.LazyView(at)
	if err != nil {
		return nil, err
	}
	if err := v.open(); err != nil {
		v.Close()
		return nil, err
	}
	if v.outgrown {
		v.Close()
		return s.View(at)
	}
	return v, nil
}

// LazyView is like View but is optimised for reads that hit the record cache. It defers creating the iterator, which
// is half the cost of a view, until a read needs it. That read may therefore return [ErrDropped] or [record.ErrCollected].
func (s *Shard) LazyView(at uint64) (*View, error) {
	if applied := s.applied.Load(); at > applied {
		return nil, fmt.Errorf("%w: %d, applied %d", ErrNotApplied, at, applied)
	}
	if !s.store.readers.enter() {
		return nil, ErrClosed
	}
	epoch, installs := s.store.reads.epoch.Load(), s.installs.Load()
	if err := s.checkReadable(at, installs); err != nil {
		s.store.readers.leave()
		return nil, err
	}
	v := s.store.views.Get().(*View)
	v.shard, v.bounds, v.at, v.epoch, v.gaps = s, s.Bounds(), at, epoch, s.gaps.load()
	v.installs, v.iterators = installs, &v.own
	if v.bounds.PendingChild == 0 {
		return v, nil
	}
	// A split is pending. Open the iterator now, so that the split cannot invalidate the view between reads.
	err := v.open()
	if err == nil {
		return v, nil
	}
	v.Close()
	if errors.Is(err, errReshaped) {
		return s.LazyView(at)
	}
	return nil, err
}

// checkReadable returns an error if the shard cannot be read at the given index. installs is the count of installations
// from before the view's iterator was created.
func (s *Shard) checkReadable(at, installs uint64) error {
	if s.dropped.Load() || s.released.Load() {
		return fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	if floor := s.floor.Load(); at < floor {
		return fmt.Errorf("%w: %d, floor %d", record.ErrCollected, at, floor)
	}
	if s.installedSince(installs) {
		return fmt.Errorf("%w: shard %d was replaced", record.ErrCollected, s.id)
	}
	return nil
}

// errReshaped indicates that the shard was split or merged before the view created its iterator, so data may have
// moved.
var errReshaped = fmt.Errorf("%w: it was split or merged", ErrDropped)

// open creates the view's iterator if necessary.
func (v *View) open() error {
	if v.it != nil {
		return nil
	}
	if err := v.own.open(v.shard.store); err != nil {
		return err
	}
	err := v.checkOpened()
	if err != nil {
		v.own.close(v.timer)
	}
	return err
}

// checkOpened returns an error if the view's iterator may lack data that the view needs. It must be called after the
// iterator is created, because apply raises the floor before it commits a collection.
func (v *View) checkOpened() error {
	now := v.shard.Bounds()
	v.outgrown = now.Generation != v.bounds.Generation || now.MergeTarget != v.bounds.MergeTarget
	if err := v.shard.checkReadable(v.at, v.installs); err != nil || now.High >= v.bounds.High {
		return err
	}
	return errReshaped
}

// Close returns the view to a pool. A second call is harmless only if the view has not been reused.
func (v *View) Close() {
	if v.shard == nil {
		return
	}
	v.own.close(v.timer)
	v.timer = nil
	store := v.shard.store
	v.shard, v.iterators = nil, &v.own
	store.views.Put(v)
	store.readers.leave()
}

// At returns the view's log index.
func (v *View) At() uint64 { return v.at }

// Bounds returns the shard's bounds when the view was opened, which may differ from those at the view's index. The
// caller must not modify them.
func (v *View) Bounds() *Bounds { return v.bounds }

// Get returns a record and reports whether it exists. Body and Attributes are copies owned by the caller.
func (v *View) Get(key record.Key) (record.Record, bool, error) { return v.get(key, flagDeleted) }

// GetUncompressed is like Get, but finds the record only if it is stored without compression.
func (v *View) GetUncompressed(key record.Key) (record.Record, bool, error) {
	return v.get(key, flagDeleted|flagCompressed)
}

// get returns the visible version of a record, unless it has any of the given flags.
func (v *View) get(key record.Key, unless byte) (record.Record, bool, error) {
	value, index, err := v.seekCached(key)
	if err != nil || value == nil {
		return record.Record{}, false, err
	}
	h, attributes, body, err := cutVersionValue(value)
	if err != nil || h.flags&unless != 0 {
		return record.Record{}, false, err
	}
	r, err := v.newRecord(key, index, h, attributes, body)
	return r, err == nil, err
}

// newRecord copies attributes and the original body into a single allocation. A delta moves the view's iterator.
func (v *View) newRecord(key record.Key, index uint64, h versionHeader, attributes, body []byte) (record.Record, error) {
	n := len(attributes)
	var b []byte
	var err error
	switch {
	case h.flags&flagCompressed == 0:
		b = make([]byte, n+len(body))
		copy(b, attributes)
		copy(b[n:], body)
	case isDelta(h, body):
		if err := v.open(); err != nil {
			return record.Record{}, err
		}
		b, err = expandDelta(v.it, key, index, attributes, body)
	default:
		b, err = decompress(attributes, body)
	}
	if err != nil {
		return record.Record{}, fmt.Errorf("%w: compressed body", err)
	}
	return record.Record{
		Key: key, Version: h.version, Index: index, Inherited: h.flags&flagInherited != 0, Time: h.time,
		Attributes: b[:n:n], Body: b[n:],
	}, nil
}

// seekCached is like seek but uses the read cache.
func (v *View) seekCached(key record.Key) (value []byte, index uint64, err error) {
	if !v.bounds.Owns(key.Slot()) {
		return nil, 0, misplaced(key)
	}
	v.key = appendRecord(v.key[:0], key)
	reads := v.shard.store.reads
	hash := reads.hash(v.key)
	if value, index, ok := reads.get(hash, v.key, v); ok {
		return value, index, nil
	}
	value, index, err = v.seek(key)
	if err == nil {
		reads.offer(hash, v.key[:len(v.key)-versionLen], v, value, index)
	}
	return value, index, err
}

// seek returns the newest visible version of a record, or nil. The value aliases the iterator.
func (v *View) seek(key record.Key) (value []byte, index uint64, err error) {
	if !v.bounds.Owns(key.Slot()) {
		return nil, 0, misplaced(key)
	}
	if err := v.open(); err != nil {
		return nil, 0, err
	}
	v.key = appendVersion(appendRecord(v.key[:0], key), v.at)
	if !v.it.SeekPrefixGE(v.key) {
		return nil, 0, v.it.Error()
	}
	value, err = v.it.ValueAndErr()
	return value, versionOf(v.it.Key()), err
}

// Document returns a copy of a record's search document, or nil if it has none.
func (v *View) Document(key record.Key) ([]byte, error) {
	d, _, err := v.document(key)
	if err != nil || d.version == 0 {
		return nil, err
	}
	return cloned(d.document), nil
}

// SearchRecord returns copies of a record's search document and postings, or nil if it has none. It also returns the
// log index at which they were written, which may precede the current version.
func (v *View) SearchRecord(key record.Key) (document []byte, postings []record.Posting, made uint64, err error) {
	value, made, err := v.seek(documentKey(key))
	if err != nil || value == nil {
		return nil, nil, 0, err
	}
	d, err := cutDocumentValue(cloned(value))
	if err != nil || d.version == 0 {
		return nil, nil, 0, err
	}
	return d.document, d.postings, made, nil
}

// document returns a search document and a reader positioned at its postings. The version is 0 if there is no document.
func (v *View) document(key record.Key) (documentValue, valueReader, error) {
	value, _, err := v.seekCached(documentKey(key))
	if err != nil || value == nil {
		return documentValue{}, valueReader{}, err
	}
	d, r := cutDocument(value)
	return d, r, r.err()
}

// SameDocument returns the value for record.Write.SameDocument: the log index of the record's current version if it has
// this document and these postings in this order, and 0 otherwise.
func (v *View) SameDocument(key record.Key, document []byte, postings []record.Posting) (uint64, error) {
	d, r, err := v.document(key)
	if err != nil || d.version == 0 || !bytes.Equal(d.document, document) {
		return 0, err
	}
	for _, p := range postings {
		if len(r.Rest) == 0 {
			return 0, r.err()
		}
		q, _ := record.PostingOf(r.Uvarint(), r.Bytes())
		if q.Field != p.Field || !bytes.Equal(q.Value, p.Value) {
			return 0, r.err()
		}
	}
	if len(r.Rest) > 0 || r.Bad {
		return 0, r.err()
	}
	_, index, err := v.seekCached(key)
	return index, err
}

// Outcome returns a request's stored outcome and the log index at which it was written, and reports whether it exists.
func (v *View) Outcome(subject record.Subject, id record.RequestID) (record.Outcome, uint64, bool, error) {
	value, index, err := v.seek(outcomeKey(subject, id))
	if err != nil || value == nil {
		return record.Outcome{}, 0, false, err
	}
	o, err := cutOutcome(value)
	return o, index, err == nil, err
}

// Scan yields copies of a subject's records in one table, ordered by Rest. The number of results is not limited.
func (v *View) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.ScanFrom(subject, table, "")
}

// ScanFrom is like Scan but starts at the first record with Rest >= from, which allows paging.
func (v *View) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	if !v.bounds.Owns(subject.Slot()) {
		return failing[record.Record](misplaced(record.Key{Subject: subject, Table: table}))
	}
	s := within(appendSubject(nil, subject, table))
	low := appendEscaped(bytes.Clone(s.low), from)
	if table.IsQueue() {
		return v.queued(s.low, low)
	}
	s.low = low
	return v.cutAll(v.visible(s, nil))
}

// Records yields copies of a table's records in the slots from low to high inclusive, in slot order.
func (v *View) Records(table record.Table, low, high record.Slot) iter.Seq2[record.Record, error] {
	s := slotSpan(max(low, v.bounds.Low), min(high, v.bounds.High))
	return v.cutAll(v.visible(s, func(key []byte) []byte {
		if tableOf(key) == table {
			return nil
		}
		return nextKept(slotOf(key), tableOf(key), []record.Table{table})
	}))
}

// cutAll decodes versions into records, skipping deletions.
func (v *View) cutAll(versions iter.Seq2[pair, error]) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for kv, err := range versions {
			if err != nil {
				yield(record.Record{}, err)
				return
			}
			r, err := v.cutVersion(kv)
			if err == nil && r.Version == 0 {
				continue
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}

func (v *View) cutVersion(kv pair) (record.Record, error) {
	key, index, err := cutRecord(kv.key)
	if err != nil {
		return record.Record{}, err
	}
	h, attributes, body, err := cutVersionValue(kv.value)
	if err != nil {
		return record.Record{}, err
	}
	return v.newRecord(key, index, h, attributes, body)
}

// History yields copies of a record's retained versions, newest first. A deletion appears with Version 0 and no body.
func (v *View) History(key record.Key) iter.Seq2[record.Record, error] {
	if !v.bounds.Owns(key.Slot()) {
		return failing[record.Record](misplaced(key))
	}
	return func(yield func(record.Record, error) bool) {
		prefix := appendRecord(nil, key)
		s := within(prefix)
		s.low = appendVersion(bytes.Clone(prefix), v.at)
		for kv, err := range v.scan(s) {
			var r record.Record
			if err == nil {
				r, err = v.cutVersion(kv)
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}

func failing[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		yield(none, err)
	}
}

// scan yields everything in a span, through a clone of the view's iterator.
func (v *View) scan(s span) iter.Seq2[pair, error] {
	return func(yield func(pair, error) bool) {
		it, err := v.clone(s)
		if err != nil {
			yield(pair{}, err)
			return
		}
		walk(it, v.timer, yield)
	}
}

func (v *View) clone(s span) (iterator, error) {
	if err := v.open(); err != nil {
		return nil, err
	}
	return cloneIterator(v.it, s)
}

// visible yields the newest visible version of each record in s, including deletions. If skip is set and returns a key,
// the scan jumps to that key.
func (v *View) visible(s span, skip func(key []byte) []byte) iter.Seq2[pair, error] {
	return func(yield func(pair, error) bool) {
		it, err := v.clone(s)
		if err != nil {
			yield(pair{}, err)
			return
		}
		var key []byte
		for ok := it.First(); ok; {
			if skip != nil {
				if to := skip(it.Key()); to != nil {
					ok = it.SeekGE(to)
					continue
				}
			}
			if versionOf(it.Key()) > v.at {
				key = append(key[:0], it.Key()[:len(it.Key())-versionLen]...)
				key = appendVersion(key, v.at)
				ok = it.SeekGE(key) // lands on a visible version or the next record
				continue
			}
			value, err := it.ValueAndErr()
			if !yield(pair{key: it.Key(), value: value}, err) || err != nil {
				closeIterator(it, v.timer) // the caller has stopped, so errors are irrelevant
				return
			}
			ok = it.NextPrefix()
		}
		if err := closeIterator(it, v.timer); err != nil {
			yield(pair{}, err)
		}
	}
}
