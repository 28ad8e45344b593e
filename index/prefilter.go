package index

import (
	"encoding/binary"
	"slices"
)

// Prefilter returns a function that cheaply rejects most documents that do not satisfy q.Any or q.Sieve. It is for one
// goroutine.
func (q *Query) Prefilter() func(document []byte) bool {
	if q.Sieve == nil {
		return func([]byte) bool { return true }
	}
	starts := newValueStarts(q.Any)
	var sketch Sketch
	return func(document []byte) bool {
		if starts != nil && !starts.occurIn(document) {
			return false
		}
		sketch = q.Profile.Sketch(document)
		return q.Sieve.MayMatch(&sketch)
	}
}

// startBytes is the most bytes of a value that valueStarts compares.
const startBytes = 4

// valueStarts is a hash set of the first bytes of the values in the first criterion of each conjunction. A matching
// document has a value with one of those starts. Looking up all of a document's values takes no unpredictable branch.
type valueStarts struct {
	// ignored is, for each field, how many bytes fewer than startBytes are compared, for the sake of short prefixes.
	ignored [256]uint8
	bits    [128]uint64
}

// newValueStarts returns nil unless every conjunction begins with an Equal or Prefix criterion.
func newValueStarts(conjunctions [][]Criterion) *valueStarts {
	unsuitable := func(all []Criterion) bool {
		return len(all) == 0 || len(all[0].Or) > 0 || all[0].Op != Equal && all[0].Op != Prefix
	}
	if slices.ContainsFunc(conjunctions, unsuitable) {
		return nil
	}
	s := new(valueStarts)
	eachValue := func(visit func(Op, Field, string)) {
		for _, all := range conjunctions {
			for _, f := range all[0].Fields {
				for _, value := range all[0].Values {
					visit(all[0].Op, f, value)
				}
			}
		}
	}
	eachValue(func(op Op, f Field, value string) {
		if op == Prefix && len(value) < startBytes {
			s.ignored[f] = max(s.ignored[f], uint8(startBytes-len(value)))
		}
	})
	eachValue(func(_ Op, f Field, value string) {
		h := s.hash(f, firstBytes([]byte(value)), len(value))
		s.bits[h/64] |= 1 << (h % 64)
	})
	return s
}

// firstBytes returns the first startBytes of b as a little-endian number, padded with zeros.
func firstBytes(b []byte) uint32 {
	if len(b) >= startBytes {
		return binary.LittleEndian.Uint32(b)
	}
	var padded [startBytes]byte
	copy(padded[:], b)
	return binary.LittleEndian.Uint32(padded[:])
}

// hash returns the bit of a value of the given length. start may continue beyond the value's end.
func (s *valueStarts) hash(f Field, start uint32, length int) uint64 {
	mask := uint64(1)<<(uint(8*min(length, startBytes))%64) - 1
	mask &= 0xffffffff >> (8 * s.ignored[f] % 64)
	return ((uint64(start)&mask)<<8 | uint64(f)) * 0x9e3779b97f4a7c15 >> 51
}

// occurIn reports whether a Document may have a value in the set.
func (s *valueStarts) occurIn(document []byte) bool {
	for at := 0; at+2 < len(document); {
		length := int(document[at+1])
		h := s.hash(Field(document[at]), firstBytes(document[at+2:]), length)
		if s.bits[h/64]>>(h%64)&1 != 0 || length >= 0x80 { // a longer length is too rare to be worth decoding
			return true
		}
		at += 2 + length
	}
	return false
}
