package revoked

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
)

const idBytes = 16

// id identifies a certificate. Its first byte selects its bucket.
type id [idBytes]byte

func idOf(name string) id {
	sum := sha256.Sum256([]byte(name))
	return id(sum[:idBytes])
}

// bucket is a sequence of entries of one layout, in the order of their ids. It is never modified.
type bucket []byte

// layout describes a kind of entry, which is a certificate's id followed by a value of a fixed size.
type layout struct {
	// prefix starts the Rest of the records, and a bucket's number follows.
	prefix     string
	valueBytes int
	// appendMerged appends the combination of two values about one certificate.
	appendMerged func(b bucket, first, second []byte) bucket
	// isNeeded reports whether a value can still affect an order.
	isNeeded func(value []byte, now time.Time) bool
}

// The kinds of entry, as indexes of layouts.
const (
	revocations = iota
	suspensions
	kinds
)

var layouts = [kinds]layout{
	revocations: {"cards/", revocationBytes, appendMergedRevocation, isRevocationNeeded},
	suspensions: {"suspensions/", suspensionBytes, appendMergedSuspension, isSuspensionNeeded},
}

// keptYears is how long an ordinary revocation outlasts the last CRL that listed it. An order is valid for a year, and
// its validity can begin a year after it arrives.
const keptYears = 3

// place names a bucket.
type place struct {
	kind   int
	number byte
}

func (p place) layout() layout { return layouts[p.kind] }

// rest returns the Rest of the bucket's record.
func (p place) rest() string { return p.layout().prefix + strconv.Itoa(int(p.number)) }

// placeOf is the inverse of rest.
func placeOf(rest string) (p place, isBucket bool) {
	for kind := range kinds {
		if digits, found := strings.CutPrefix(rest, layouts[kind].prefix); found {
			number, err := strconv.ParseUint(digits, 10, 8)
			return place{kind, byte(number)}, err == nil
		}
	}
	return place{}, false
}

func (l layout) entryBytes() int { return idBytes + l.valueBytes }

func (l layout) count(b bucket) int { return len(b) / l.entryBytes() }

// entry returns the two parts of an entry.
func (l layout) entry(b bucket, i int) (of id, value []byte) {
	entry := b[i*l.entryBytes() : (i+1)*l.entryBytes()]
	return id(entry[:idBytes]), entry[idBytes:]
}

// find returns the value for a certificate, or nil.
func (l layout) find(b bucket, of id) []byte {
	i, found := sort.Find(l.count(b), func(i int) int { return bytes.Compare(of[:], b[i*l.entryBytes():][:idBytes]) })
	if !found {
		return nil
	}
	_, value := l.entry(b, i)
	return value
}

// merge returns the union of two buckets.
func (l layout) merge(a, b bucket) bucket {
	size := l.entryBytes()
	union := make(bucket, 0, max(len(a), len(b)))
	for l.count(a) > 0 && l.count(b) > 0 {
		switch bytes.Compare(a[:idBytes], b[:idBytes]) {
		case -1:
			union, a = append(union, a[:size]...), a[size:]
		case 1:
			union, b = append(union, b[:size]...), b[size:]
		default:
			union = append(union, a[:idBytes]...)
			union = l.appendMerged(union, a[idBytes:size], b[idBytes:size])
			a, b = a[size:], b[size:]
		}
	}
	union = append(union, a[:l.count(a)*size]...)
	return append(union, b[:l.count(b)*size]...)
}

// pruned returns a bucket without the entries that have outlasted their cards' orders.
func (l layout) pruned(b bucket, now time.Time) bucket {
	kept := make(bucket, 0, len(b))
	for i := range l.count(b) {
		if of, value := l.entry(b, i); l.isNeeded(value, now) {
			kept = append(append(kept, of[:]...), value...)
		}
	}
	return kept
}

// spread sorts values by the ids of their certificates' names, and encodes them into buckets.
func spread[T any](byName map[string]T, appendValue func(bucket, T) bucket) (buckets [256]bucket) {
	type entry struct {
		of    id
		value T
	}
	sorted := make([]entry, 0, len(byName))
	for name, value := range byName {
		sorted = append(sorted, entry{idOf(name), value})
	}
	slices.SortFunc(sorted, func(a, b entry) int { return bytes.Compare(a.of[:], b.of[:]) })
	for _, e := range sorted {
		buckets[e.of[0]] = appendValue(append(buckets[e.of[0]], e.of[:]...), e.value)
	}
	return buckets
}
