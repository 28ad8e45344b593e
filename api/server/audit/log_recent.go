package audit

import (
	"encoding/binary"

	"vertebra/storage/record"
)

// recentBytes limits the cache of recent entries to a few seconds of a busy node's traffic.
const recentBytes = 4 << 20

// entryCache caches the latest entries for the shipper. Reading and decrypting them from the file would cost as much as
// writing them.
type entryCache struct {
	// data holds the entries with sequence numbers in (after, last], in the format that decodeLine reads.
	data        []byte
	after, last uint64
}

// add adds an entry. If the cache is full it is emptied first, and the shipper falls back to the file.
func (r *entryCache) add(l Line) {
	if len(r.data)+len(l.entry) > recentBytes {
		r.data, r.after = r.data[:0], r.last
	}
	r.data = binary.AppendVarint(binary.AppendUvarint(r.data, l.Number), l.Time)
	r.data, r.last = record.AppendBytes(r.data, l.entry), l.Number
}

// discardAbove discards the entries above a sequence number, after their write has failed.
func (r *entryCache) discardAbove(above uint64) {
	_, rest := r.through(above)
	r.data = r.data[:len(r.data)-len(rest)]
	r.last = min(r.last, above)
}

// through returns the entries up to number, and the encoded remainder.
func (r *entryCache) through(number uint64) (lines []Line, rest []byte) {
	c := record.Decoder{Rest: r.data}
	for len(c.Rest) > 0 {
		rest = c.Rest
		l := decodeLine(&c, 0)
		if l.Number > number {
			return lines, rest
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// take returns the entries in (after, through], and removes them and all earlier ones. It returns false if some are no
// longer cached.
func (r *entryCache) take(after, through uint64) (lines []Line, here bool) {
	if after < r.after {
		return nil, false
	}
	if len(r.data) > 0 {
		var rest []byte
		lines, rest = r.through(through)
		// The returned lines alias the old buffer. Size the new one for a similar volume.
		r.data = append(make([]byte, 0, len(r.data)+len(r.data)/4), rest...)
	}
	for len(lines) > 0 && lines[0].Number <= after {
		lines = lines[1:]
	}
	r.after = max(after, through)
	return lines, true
}
