package storage

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
)

// allKeys returns a span that includes every key space.
func allKeys() span { return span{low: []byte{0}, high: []byte{0xff}} }

// only returns the span of one key.
func only(key []byte) span { return span{low: key, high: append(bytes.Clone(key), 0)} }

func (s span) isEmpty() bool { return bytes.Compare(s.low, s.high) >= 0 }

func (s span) has(key []byte) bool {
	return bytes.Compare(s.low, key) <= 0 && bytes.Compare(key, s.high) < 0
}

func (s span) contains(other span) bool {
	return bytes.Compare(s.low, other.low) <= 0 && bytes.Compare(other.high, s.high) <= 0
}

// intersection returns the keys that both spans have, which may be none.
func (s span) intersection(other span) span {
	if bytes.Compare(other.low, s.low) > 0 {
		s.low = other.low
	}
	if bytes.Compare(other.high, s.high) < 0 {
		s.high = other.high
	}
	return s
}

func (s span) keyRange() pebble.KeyRange { return pebble.KeyRange{Start: s.low, End: s.high} }
