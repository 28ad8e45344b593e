package audit

import (
	"encoding/binary"

	"vertebra/storage/record"
)

// recentBytes bounds what is remembered: some seconds of a busy node.
const recentBytes = 4 << 20

// recent are the latest accesses in memory: who ships them to the shards need not read and
// open the file, which cost as much as writing it.
type recent struct {
	// data are the accesses above after, as appendLine writes them; last is the number of the
	// last of them.
	data        []byte
	after, last uint64
}

// note remembers an access. When there is too much all is forgotten: it is in the file.
func (r *recent) note(l Line) {
	if len(r.data)+len(l.entry) > recentBytes {
		r.data, r.after = r.data[:0], r.last
	}
	// Its number, its time, and its entry with its length.
	r.data = binary.AppendVarint(binary.AppendUvarint(r.data, l.Number), l.Time)
	r.data, r.last = record.AppendBytes(r.data, l.entry), l.Number
}

// giveUp forgets what is above a number: it did not get into the file.
func (r *recent) giveUp(above uint64) {
	_, rest := r.through(above)
	r.data = r.data[:len(r.data)-len(rest)]
	r.last = min(r.last, above)
}

// through returns the accesses through a number, and the data of the others.
func (r *recent) through(number uint64) (lines []Line, rest []byte) {
	c := record.Cutter{Rest: r.data}
	for len(c.Rest) > 0 {
		rest = c.Rest
		l := cutLine(&c, 0)
		if l.Number > number {
			return lines, rest
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// take gives away the accesses above a number and through another, and forgets those
// before. It returns false when not all of them are here.
func (r *recent) take(after, through uint64) (lines []Line, here bool) {
	if after < r.after {
		return nil, false
	}
	if len(r.data) > 0 {
		var rest []byte
		lines, rest = r.through(through)
		// As much will come until the next time.
		r.data = append(make([]byte, 0, len(r.data)+len(r.data)/4), rest...)
	}
	for len(lines) > 0 && lines[0].Number <= after {
		lines = lines[1:]
	}
	r.after = max(after, through)
	return lines, true
}
