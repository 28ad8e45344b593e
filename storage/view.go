package storage

import (
	"bytes"
	"errors"
	"fmt"
	"iter"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// View is a shard as it was after the entry with one log index. It holds back what
// the database could otherwise free, so it is for the time of a request. One goroutine
// uses it; sequences that it returns are used before Close and may be nested.
type View struct {
	shard  *Shard
	bounds *Bounds // the shard's before the iterator was made
	at     uint64
	epoch  uint64           // of the cache when the iterator was made
	it     *pebble.Iterator // nil until it is needed, see PointView
	spare  *pebble.Iterator // over postings; nil until the first walk, and while one has it
	key    []byte           // scratch
	// outgrown: a merge came between bounds and the iterator. The records are there, but postings may have moved.
	outgrown bool
}

// View returns the shard as it was at a log index. ErrNotApplied when this replica
// has not applied that entry yet, ErrCollected when it is below the floor, ErrDropped when
// the shard has left the node, ErrClosed when the store is closed. The view must be closed.
//
// It stands on one pebble iterator, of which all others of the view are clones. So
// it sees one state of the database even when versions are collected or the shard is
// wiped meanwhile, without a pebble snapshot, which would hold back compactions of
// the whole store.
func (s *Shard) View(at uint64) (*View, error) {
	v, err := s.PointView(at)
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

// PointView is View for who most likely reads a record that the cache has: the iterator, half of
// what a view costs, is only made for the first read that needs it. What View would find out, that
// the shard has left the node or its log index was collected, that read may return, if it happened
// since.
func (s *Shard) PointView(at uint64) (*View, error) {
	if applied := s.applied.Load(); at > applied {
		return nil, fmt.Errorf("%w: %d, applied %d", ErrNotApplied, at, applied)
	}
	if !s.store.readers.enter() {
		return nil, ErrClosed
	}
	epoch := s.store.reads.epoch.Load()
	if err := s.shows(at); err != nil {
		s.store.readers.leave()
		return nil, err
	}
	v := s.store.views.Get().(*View)
	v.shard, v.bounds, v.at, v.epoch = s, s.Bounds(), at, epoch
	if v.bounds.Next == 0 {
		return v, nil
	}
	// A split is near, and must not end the view between two reads.
	err := v.open()
	if err == nil {
		return v, nil
	}
	if v.Close(); errors.Is(err, errReshaped) {
		return s.PointView(at)
	}
	return nil, err
}

// shows returns why the shard has nothing to show at a log index.
func (s *Shard) shows(at uint64) error {
	if s.dropped.Load() || s.released.Load() {
		return fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	if floor := s.floor.Load(); at < floor {
		return fmt.Errorf("%w: %d, floor %d", ErrCollected, at, floor)
	}
	return nil
}

// errReshaped: the shard was split or merged before the view made its iterator, and what the view would show may be gone.
var errReshaped = fmt.Errorf("%w: it was split or merged", ErrDropped)

// open makes the view's iterator.
func (v *View) open() error {
	if v.it != nil {
		return nil
	}
	it, err := v.shard.db.NewIter(pointReads())
	if err != nil {
		return fmt.Errorf("storage: view: %w", err)
	}
	// After the iterator: apply raises the floor before it commits what collects.
	now := v.shard.Bounds()
	if err = v.shard.shows(v.at); err == nil && now.High < v.bounds.High {
		err = errReshaped
	}
	v.outgrown = now.Generation != v.bounds.Generation || now.Into != v.bounds.Into
	if err != nil {
		it.Close() // nothing was read through it
		return err
	}
	v.it = it
	return nil
}

// Close gives the view back. Closing it again does nothing as long as nobody else
// was given it.
func (v *View) Close() {
	if v.shard == nil {
		return
	}
	if v.it != nil {
		v.it.Close() // an error of an iterator was returned by the read that met it
		v.it = nil
	}
	if v.spare != nil {
		v.spare.Close()
		v.spare = nil
	}
	store := v.shard.store
	v.shard = nil
	store.views.Put(v)
	store.readers.leave()
}

// At is the log index that the view is of.
func (v *View) At() uint64 { return v.at }

// Bounds say which slots the view shows: those that the shard had when the view was made, whatever it had at the view's index.
// They must not be written to.
func (v *View) Bounds() *Bounds { return v.bounds }

// Get returns a record, and whether it is there. Body and Attributes are the caller's
// to keep: they are copied, since the bytes of the database change with the next
// read and go with Close.
func (v *View) Get(key record.Key) (record.Record, bool, error) {
	value, index, err := v.recall(key)
	if err != nil || value == nil {
		return record.Record{}, false, err
	}
	h, attributes, body, err := cutVersionValue(value)
	if err != nil || h.deleted() {
		return record.Record{}, false, err
	}
	return newRecord(key, index, h, attributes, body), true, nil
}

// newRecord copies attributes and body into one piece of memory.
func newRecord(key record.Key, index uint64, h versionHeader, attributes, body []byte) record.Record {
	n := len(attributes)
	b := make([]byte, n+len(body))
	copy(b, attributes)
	copy(b[n:], body)
	return record.Record{
		Key: key, Version: h.version, Index: index, Time: h.time,
		Attributes: b[:n:n], Body: b[n:],
	}
}

// recall is seek for what is read again and again: from the cache, where it is there.
func (v *View) recall(key record.Key) (value []byte, index uint64, err error) {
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

// seek finds the newest version of a record that the view sees. The value is the
// iterator's; nil when there is no version.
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

// Document returns the search record of a record; nil when it has none. It is the caller's
// to keep.
func (v *View) Document(key record.Key) ([]byte, error) {
	d, _, err := v.document(key)
	if err != nil || d.version == 0 {
		return nil, err
	}
	return cloned(d.document), nil
}

// SearchRecord returns the search record of a record and its postings; nil when it has none.
// They are the caller's to keep. They were made at the log index made, and versions since then may
// have them too.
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

// document reads a search record, of which the postings are left to read. Its version is 0
// when there is none.
func (v *View) document(key record.Key) (documentValue, valueReader, error) {
	value, _, err := v.recall(documentKey(key))
	if err != nil || value == nil {
		return documentValue{}, valueReader{}, err
	}
	d, r := cutDocument(value)
	return d, r, r.err()
}

// SameDocument returns the log index of a record's version if its search record is this one,
// with these postings in this order, and 0 if it is another: record.Write.SameDocument.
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
	_, index, err := v.recall(key)
	return index, err
}

// Outcome returns the first answer to a request and the log index of the entry that
// gave it, and whether one is remembered.
func (v *View) Outcome(subject record.Subject, id record.RequestID) (record.Outcome, uint64, bool, error) {
	value, index, err := v.seek(outcomeKey(subject, id))
	if err != nil || value == nil {
		return record.Outcome{}, 0, false, err
	}
	o, err := cutOutcome(value)
	return o, index, err == nil, err
}

// Scan yields the records of a subject in one table, by Rest. They are the
// caller's to keep. Break off when you have enough: nothing else bounds it.
func (v *View) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.ScanFrom(subject, table, "")
}

// ScanFrom is Scan that begins at the first record whose Rest is at or behind from: a
// long table is read a page at a time so.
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
	return cutAll(v.visible(s, nil))
}

// Records yields the records of one table with slots low to high, both included, in
// the order of their slots. They are the caller's to keep.
func (v *View) Records(table record.Table, low, high record.Slot) iter.Seq2[record.Record, error] {
	s := slotSpan(max(low, v.bounds.Low), min(high, v.bounds.High))
	return cutAll(v.visible(s, func(key []byte) []byte {
		if tableOf(key) == table {
			return nil
		}
		return nextKept(slotOf(key), tableOf(key), []record.Table{table})
	}))
}

// cutAll makes records of versions, leaving deletions out.
func cutAll(versions iter.Seq2[pair, error]) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for kv, err := range versions {
			if err != nil {
				yield(record.Record{}, err)
				return
			}
			r, err := cutVersion(kv)
			if err == nil && r.Version == 0 {
				continue
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}

func cutVersion(kv pair) (record.Record, error) {
	key, index, err := cutRecord(kv.key)
	if err != nil {
		return record.Record{}, err
	}
	h, attributes, body, err := cutVersionValue(kv.value)
	if err != nil {
		return record.Record{}, err
	}
	return newRecord(key, index, h, attributes, body), nil
}

// History yields the versions of a record that are kept, newest first. A deletion is
// among them, with Version 0 and no body. They are the caller's to keep.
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
				r, err = cutVersion(kv)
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
		walk(it, yield)
	}
}

func (v *View) clone(s span) (*pebble.Iterator, error) {
	if err := v.open(); err != nil {
		return nil, err
	}
	return v.it.Clone(pebble.CloneOptions{IterOptions: s.options()})
}

// visible yields, of every record in a span, the newest version that the view sees,
// deletions included. Where skip, unless it is nil, returns a key, the walk goes on there.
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
				ok = it.SeekGE(key) // on this record's version, or on another record
				continue
			}
			value, err := it.ValueAndErr()
			if !yield(pair{key: it.Key(), value: value}, err) || err != nil {
				it.Close() // of which the caller learns nothing new
				return
			}
			ok = it.NextPrefix()
		}
		if err := it.Close(); err != nil {
			yield(pair{}, err)
		}
	}
}
