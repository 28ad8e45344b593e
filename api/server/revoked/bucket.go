package revoked

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"sort"
	"time"
)

// An entry has a certificate's id, the Unix time from which its signatures are invalid, and the last year in which a CRL
// listed it.
const (
	idBytes    = 16
	yearOffset = idBytes + 8
	entryBytes = yearOffset + 2
)

// keptYears is how long an ordinary revocation outlasts the last CRL that listed it. An order is valid for a year, and
// its validity can begin a year after it arrives.
const keptYears = 3

// Always returns the time of a revocation that invalidates every signature. It is the first after the zero time, which
// means never.
func Always() time.Time { return time.Time{}.Add(time.Nanosecond) }

// id identifies a certificate. Its first byte selects its bucket.
type id [idBytes]byte

func idOf(name string) id {
	sum := sha256.Sum256([]byte(name))
	return id(sum[:idBytes])
}

// bucket is a sequence of entries in the order of their ids. It is never modified.
type bucket []byte

// appendEntry appends an entry. A compromise has the time 0.
func appendEntry(b bucket, of id, since time.Time, year int) bucket {
	b = append(b, of[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(max(since.Unix(), 0)))
	return binary.BigEndian.AppendUint16(b, uint16(year))
}

func (b bucket) count() int { return len(b) / entryBytes }

func (b bucket) entry(i int) bucket { return b[i*entryBytes : (i+1)*entryBytes] }

// seconds and year return the fields of a bucket's first entry.
func (b bucket) seconds() uint64 { return binary.BigEndian.Uint64(b[idBytes:]) }
func (b bucket) year() uint16    { return binary.BigEndian.Uint16(b[yearOffset:]) }

// since returns the time of a certificate's revocation, or the zero time.
func (b bucket) since(of id) time.Time {
	i, found := sort.Find(b.count(), func(i int) int { return bytes.Compare(of[:], b.entry(i)[:idBytes]) })
	switch {
	case !found:
		return time.Time{}
	case b.entry(i).seconds() == 0:
		return Always()
	}
	return time.Unix(int64(b.entry(i).seconds()), 0)
}

// merge returns the union of two buckets. A certificate that is in both gets the earlier time and the later year.
func merge(a, b bucket) bucket {
	union := make(bucket, 0, max(len(a), len(b)))
	for a.count() > 0 && b.count() > 0 {
		switch bytes.Compare(a[:idBytes], b[:idBytes]) {
		case -1:
			union, a = append(union, a.entry(0)...), a[entryBytes:]
		case 1:
			union, b = append(union, b.entry(0)...), b[entryBytes:]
		default:
			union = append(union, a[:idBytes]...)
			union = binary.BigEndian.AppendUint64(union, min(a.seconds(), b.seconds()))
			union = binary.BigEndian.AppendUint16(union, max(a.year(), b.year()))
			a, b = a[entryBytes:], b[entryBytes:]
		}
	}
	union = append(union, a[:a.count()*entryBytes]...)
	return append(union, b[:b.count()*entryBytes]...)
}

// pruned returns the bucket without the ordinary revocations that have outlasted their cards' orders.
func (b bucket) pruned(now time.Time) bucket {
	kept, oldest := make(bucket, 0, len(b)), now.UTC().Year()-keptYears
	for i := range b.count() {
		if e := b.entry(i); e.seconds() == 0 || int(e.year()) >= oldest {
			kept = append(kept, e...)
		}
	}
	return kept
}
