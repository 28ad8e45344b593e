package audit

import (
	"encoding/binary"
	"slices"
)

// UnfinishedRounds returns the ends of the rounds that follow the shipped mark, in order. They are the values that were
// passed to MarkShipping. It reads every segment that has unshipped entries, unless there is no such round.
func (l *Log) UnfinishedRounds() ([]uint64, error) {
	l.mu.Lock()
	segments, shipped, newest := slices.Clone(l.files.segments), l.progress.shipped, l.progress.shipping
	l.mu.Unlock()
	if newest == 0 {
		return nil, nil
	}
	ends := []uint64{newest}
	for i, s := range segments {
		if i+1 < len(segments) && segments[i+1].first <= shipped {
			continue
		}
		data, err := l.read(s.number, s.end)
		if err != nil {
			return nil, err
		}
		ends = appendShippingMarks(ends, data)
	}
	ends = slices.DeleteFunc(ends, func(end uint64) bool { return end <= shipped || end > newest })
	slices.Sort(ends)
	return slices.Compact(ends), nil
}

// appendShippingMarks appends the shipping marks of a segment, skipping altered frames. The header counts too: it
// repeats a mark whose own sync failed.
func appendShippingMarks(ends []uint64, segment []byte) []uint64 {
	var before link
	for {
		f, err := decodeFrame(segment, 0)
		if err != nil {
			return ends
		}
		switch {
		case f.kind == kindHead:
			if h, _, _, err := decodeHeader(f.body); err == nil && linkOf(h.before, f.raw) == f.link {
				ends = append(ends, h.shipping)
			}
		case f.kind == kindShipping && len(f.body) == 8 && linkOf(before, f.raw) == f.link:
			ends = append(ends, binary.BigEndian.Uint64(f.body))
		}
		before, segment = f.link, segment[f.size:]
	}
}
