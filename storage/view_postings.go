package storage

import (
	"bytes"
	"cmp"
	"iter"

	"vertebra/storage/record"
)

// Posting is a secondary index entry read from a view. It is only a candidate match: some version of the record had the
// value, but the visible version may not.
type Posting struct {
	Value []byte
	Key   record.Key
	// Document is the visible search document if the posting covers it, in which case the match is certain. If it is
	// nil, check the match with View.Document. It is valid until the next iteration.
	Document []byte
}

// Postings yields a field's postings with low <= value < high, ordered by value. A nil bound is unlimited. Value is
// valid until the next iteration.
func (v *View) Postings(field uint16, low, high []byte) iter.Seq2[Posting, error] {
	return func(yield func(Posting, error) bool) {
		s := valueSpan(v.shard.id, field, low, high)
		if record.IsWorkList(field) && !v.bounds.MigratingKeys() {
			v.workList(s, yield)
		} else {
			v.postings(s, yield)
		}
	}
}

// VerifiedPostings is like Postings, but Document is nil exactly if the record's visible version lacks the posting.
func (v *View) VerifiedPostings(field uint16, low, high []byte) iter.Seq2[Posting, error] {
	return func(yield func(Posting, error) bool) {
		s := valueSpan(v.shard.id, field, low, high)
		if record.IsWorkList(field) && !v.bounds.MigratingKeys() {
			v.workList(s, yield)
			return
		}
		v.postings(s, func(p Posting, err error) bool {
			if err == nil && p.Document == nil {
				p.Document, err = v.documentWith(p.Key, field, p.Value)
			}
			return yield(p, err) && err == nil
		})
	}
}

// documentWith returns a copy of a record's search document, which may be empty, if the record's visible version has a
// posting. Otherwise it returns nil.
func (v *View) documentWith(key record.Key, field uint16, value []byte) ([]byte, error) {
	d, r, err := v.document(key)
	for err == nil && len(r.Rest) > 0 {
		listed, _ := record.PostingOf(r.Uvarint(), r.Bytes())
		if listed.Field == field && bytes.Equal(listed.Value, value) {
			return append([]byte{}, d.document...), r.err()
		}
		err = r.err()
	}
	return nil, err
}

// PostingsFrom is like Postings but starts at the posting from, inclusive. Postings with equal values have a stable
// order, so an interrupted scan can be resumed. If from has no Key, the scan starts at the first posting with its
// value.
func (v *View) PostingsFrom(field uint16, from Posting, high []byte) iter.Seq2[Posting, error] {
	return func(yield func(Posting, error) bool) {
		s := valueSpan(v.shard.id, field, from.Value, high)
		if from.Key != (record.Key{}) {
			s.low = appendPosting(nil, v.shard.id, record.Posting{Field: field, Value: from.Value}, from.Key)
		}
		v.postings(s, yield)
	}
}

// postings yields the postings in a span.
func (v *View) postings(s span, yield func(Posting, error) bool) {
	v.visitPostings(s, yield, func(it iterator) bool { return v.yieldPosting(it, yield) })
}

// visitPostings calls visit at the key of each posting in a span, until that returns false. It yields its own errors.
func (v *View) visitPostings(s span, yield func(Posting, error) bool, visit func(iterator) bool) {
	if err := v.open(); err != nil || v.outgrown {
		yield(Posting{}, cmp.Or(err, errReshaped))
		return
	}
	if v.bounds.Folding() {
		v.bothPostings(s, yield, visit)
		return
	}
	it, err := v.takePostingIterator()
	if err != nil {
		yield(Posting{}, err)
		return
	}
	defer v.returnPostingIterator(it)
	for at := it.SeekGEWithLimit(s.low, s.high); isBelow(it, at, s.high); at = it.NextWithLimit(s.high) {
		if !visit(it) {
			return
		}
	}
	if err := it.Error(); err != nil {
		yield(Posting{}, err)
	}
}

// takePostingIterator returns an iterator that covers the shard's postings. The view reuses one, because a search may
// scan a dozen mostly empty spans and opening an iterator for each is expensive. A nested scan gets its own iterator.
func (v *View) takePostingIterator() (iterator, error) {
	if it := v.spare; it != nil {
		v.spare = nil
		return it, nil
	}
	if v.iterators != &v.own {
		return v.clone(groupPostings())
	}
	return v.clone(spaceSpan(spacePosting, v.shard.id))
}

// returnPostingIterator keeps an iterator for the next scan, or closes it.
func (v *View) returnPostingIterator(it iterator) {
	if v.spare == nil {
		v.spare = it
	} else {
		closeIterator(it, v.timer) // any error has been yielded
	}
}

// hasMovedAway reports whether a split has moved the subject of the iterator's posting.
func (v *View) hasMovedAway(it iterator) bool {
	if !v.bounds.MigratingKeys() {
		return false
	}
	_, p, err := cutPosting(it.Key())
	return err == nil && v.bounds.movedAway(p.Key.Subject)
}

// yieldPosting yields the iterator's posting, unless a split has moved its subject, and reports whether to continue.
func (v *View) yieldPosting(it iterator, yield func(Posting, error) bool) bool {
	if v.hasMovedAway(it) {
		return true
	}
	_, p, err := cutPosting(it.Key())
	if err == nil {
		var cover []byte
		cover, err = it.ValueAndErr()
		p.Document = cutCover(cover, v.at)
	}
	return yield(p, err) && err == nil
}

// HasPosting reports whether the visible version of the record has posting p, and returns that version.
func (v *View) HasPosting(key record.Key, p record.Posting) (version uint64, carried bool, err error) {
	value, _, err := v.seek(documentKey(key))
	if err != nil || value == nil {
		return 0, false, err
	}
	d, err := cutDocumentValue(value)
	if err != nil || d.version == 0 || !containsPosting(d.postings, p) {
		return 0, false, err
	}
	if value, _, err = v.seek(key); err != nil || value == nil {
		return 0, false, err
	}
	h, _, _, err := cutVersionValue(value)
	return h.version, err == nil, err
}

// Event is a stored event with its position in the log.
type Event struct {
	Index   uint64 // log index of the mutation that emitted it
	Ordinal int    // position among the entry's events; see EventOrigin
	Time    int64  // cluster time in microseconds since 1970
	record.Event
}

// Events yields copies of the events above the given index, in log order. An absorbed shard's events are included once
// they have been folded in.
func (v *View) Events(after uint64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for kv, err := range v.scan(indexSpan(spaceEvent, v.shard.id, after, v.at)) {
			var e Event
			if err == nil {
				var ordinal uint64
				e.Index, ordinal, err = cutIndexed(kv.key)
				e.Ordinal = int(ordinal)
			}
			if err == nil {
				e.Time, e.Event, err = cutEventValue(kv.value)
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}
