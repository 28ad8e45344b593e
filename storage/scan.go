package storage

import (
	"iter"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// pair is a key and value that are valid only until the iterator moves.
type pair struct{ key, value []byte }

func (s span) options() *pebble.IterOptions {
	return &pebble.IterOptions{LowerBound: s.low, UpperBound: s.high}
}

// pointReads returns options that enable the Bloom filters of the lowest level, which pebble skips by default. Nearly
// all records are in that level, and a bulk load mostly looks up absent keys.
func pointReads() *pebble.IterOptions { return &pebble.IterOptions{UseL6Filters: true} }

// scan yields everything in a span.
func scan(r keyReader, s span) iter.Seq2[pair, error] {
	return func(yield func(pair, error) bool) {
		it, err := openIterator(r, s.options())
		if err != nil {
			yield(pair{}, err)
			return
		}
		walk(it, nil, yield)
	}
}

// walk yields everything within an iterator's bounds and closes it.
func walk(it iterator, timer ReadTimer, yield func(pair, error) bool) {
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if !yield(pair{key: it.Key(), value: value}, err) || err != nil {
			closeIterator(it, timer) // the caller has stopped, so errors are irrelevant
			return
		}
	}
	// An iterator's Close returns the error that stopped it.
	if err := closeIterator(it, timer); err != nil {
		yield(pair{}, err)
	}
}

// seekDocument returns the search document of k as of index, and the index at which it was written, or 0 if there is
// none. The result aliases the iterator.
func seekDocument(it iterator, k record.Key, index uint64) (d documentValue, at uint64, err error) {
	if !it.SeekPrefixGE(appendVersion(appendRecord(nil, documentKey(k)), index)) {
		return d, 0, it.Error()
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return d, 0, err
	}
	d, err = cutDocumentValue(value)
	return d, versionOf(it.Key()), err
}
