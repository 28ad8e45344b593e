package storage

import (
	"bytes"
	"cmp"
	"iter"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// Posting says that a version of a record has had a value of a field. It is a
// candidate: what the record has in a view is for its search record to say.
type Posting struct {
	Value []byte
	Key   record.Key
	// Document is the record's search record in the view, where the posting covers it: the record
	// has the posting then. Nil: View.Document has to tell. It is valid until the next step.
	Document []byte
}

// Postings yields the postings of a field with low <= value < high in the order of
// their values; nil leaves an end open. Value is valid until the next step.
func (v *View) Postings(field uint16, low, high []byte) iter.Seq2[Posting, error] {
	return func(yield func(Posting, error) bool) {
		v.postings(valueSpan(v.shard.id, field, low, high), yield)
	}
}

// PostingsFrom yields the postings of a field with value < high from one on, itself
// included, in the order of their keys: by value, and among equal values in one order that
// does not change, so that a walk can go on where it was broken off. A posting without a
// key stands in front of all of its value. Value is valid until the next step.
func (v *View) PostingsFrom(field uint16, from Posting, high []byte) iter.Seq2[Posting, error] {
	return func(yield func(Posting, error) bool) {
		s := valueSpan(v.shard.id, field, from.Value, high)
		if from.Key != (record.Key{}) {
			s.low = appendPosting(nil, v.shard.id, record.Posting{Field: field, Value: from.Value}, from.Key)
		}
		v.postings(s, yield)
	}
}

// postings yields the postings in a span. A search has a dozen spans, most of them empty, so
// one iterator serves them all: to open one for each was a quarter of a fuzzy search. A walk
// within another gets an iterator of its own.
func (v *View) postings(s span, yield func(Posting, error) bool) {
	if err := v.open(); err != nil || v.outgrown {
		yield(Posting{}, cmp.Or(err, errReshaped))
		return
	}
	if v.bounds.Folding() {
		v.bothPostings(s, yield)
		return
	}
	it := v.spare
	v.spare = nil
	if it == nil {
		var err error
		if it, err = v.clone(spaceSpan(spacePosting, v.shard.id)); err != nil {
			yield(Posting{}, err)
			return
		}
	}
	defer func() {
		if v.spare == nil {
			v.spare = it
		} else {
			it.Close() // the walk that had it was told of its errors
		}
	}()
	for ok := it.SeekGE(s.low); ok && bytes.Compare(it.Key(), s.high) < 0; ok = it.Next() {
		if !v.yieldPosting(it, yield) {
			return
		}
	}
	if err := it.Error(); err != nil {
		yield(Posting{}, err)
	}
}

// yieldPosting yields the posting at an iterator unless a split gave it away, and reports whether the walk goes on.
func (v *View) yieldPosting(it *pebble.Iterator, yield func(Posting, error) bool) bool {
	_, p, err := cutPosting(it.Key())
	if err == nil && v.bounds.Sorting() && v.bounds.gave(p.Key.Subject) {
		return true
	}
	if err == nil {
		var cover []byte
		cover, err = it.ValueAndErr()
		p.Document = cutCover(cover, v.at)
	}
	return yield(p, err) && err == nil
}

// Carries reports whether the record has the posting in this view, and in which version.
func (v *View) Carries(key record.Key, p record.Posting) (version uint64, carried bool, err error) {
	value, _, err := v.seek(documentKey(key))
	if err != nil || value == nil {
		return 0, false, err
	}
	d, err := cutDocumentValue(value)
	if err != nil || d.version == 0 || !carries(d.postings, p) {
		return 0, false, err
	}
	if value, _, err = v.seek(key); err != nil || value == nil {
		return 0, false, err
	}
	h, _, _, err := cutVersionValue(value)
	return h.version, err == nil, err
}

// Event is a fact as it was written.
type Event struct {
	Index   uint64 // log index of the mutation that made it
	Ordinal int    // place among the events of that entry; see EventOrigin
	Time    int64  // cluster time in microseconds since 1970
	record.Event
}

// Events yields the events of the entries above an index, in log order. They are
// the caller's to keep. Those of a shard that was absorbed are among them once they are folded in.
func (v *View) Events(after uint64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for kv, err := range v.scan(indexSpan(spaceEvent, v.shard.id, after, v.at)) {
			var e Event
			if err == nil {
				var ordinal uint32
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
