package lz

import (
	"encoding/binary"
	"math/bits"
)

// Dictionary is text that many messages share. It is safe for concurrent use.
type Dictionary struct {
	text  []byte
	index index
}

// NewDictionary returns the dictionary for a text of at most [MaxSize] bytes. Where the text repeats itself, the encoder
// prefers the last occurrence.
func NewDictionary(text string) *Dictionary {
	d := &Dictionary{text: []byte(text), index: newIndex(len(text) / 2)}
	d.index.addAll(d.text, 0, 1)
	return d
}

// Keys are the first bytes at a position. A short key finds some match, and a long one the better of many.
const shortKey, longKey = 5, 16

// index maps the hashes of short and long keys to the last address at which they were seen. The upper bits of a hash
// select an entry. The entry holds the address below further bits of the hash, which rule out most false candidates.
type index struct {
	short, long []uint32
	shift       uint
}

// addressMask selects the address in an entry.
const addressMask = 4*MaxSize - 1

// newIndex returns an index with about the given number of entries for each kind of key.
func newIndex(entries int) index {
	width := min(max(bits.Len(uint(entries)), 4), 17)
	both := make([]uint32, 2<<width)
	return index{short: both[:1<<width], long: both[1<<width:], shift: uint(64 - width)}
}

// addAll adds the keys at every step-th position of text, which begins at the given address.
func (x *index) addAll(text []byte, address, step int) {
	for i := 0; i+longKey <= len(text); i += step {
		short, long := shortHash(text[i:]), longHash(text[i:])
		*x.shortEntry(short), *x.longEntry(long) = tag(short)|uint32(address+i), tag(long)|uint32(address+i)
	}
}

func (x *index) shortEntry(hash uint64) *uint32 { return &x.short[hash>>(x.shift&63)] }
func (x *index) longEntry(hash uint64) *uint32  { return &x.long[hash>>(x.shift&63)] }

// tag returns the bits of a hash that its entry holds. An entry XORed with it is an address if the key may be the same,
// and otherwise exceeds addressMask.
func tag(hash uint64) uint32 { return uint32(hash>>15) &^ addressMask }

// Odd multipliers for the hashes.
const prime, golden = 0xcf1bbcdcb7a56463, 0x9e3779b97f4a7c15

func shortHash(b []byte) uint64 { return (binary.LittleEndian.Uint64(b) << (64 - 8*shortKey)) * prime }

func longHash(b []byte) uint64 {
	return (binary.LittleEndian.Uint64(b)*golden ^ binary.LittleEndian.Uint64(b[8:])) * prime
}

// commonPrefix returns the number of bytes with which both a and b begin.
func commonPrefix(a, b []byte) int {
	n := 0
	for ; len(a) > 8 && len(b) > 8; a, b, n = a[8:], b[8:], n+8 {
		if x := binary.LittleEndian.Uint64(a) ^ binary.LittleEndian.Uint64(b); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
	}
	for i := 0; i < len(a) && i < len(b) && a[i] == b[i]; i++ {
		n++
	}
	return n
}
