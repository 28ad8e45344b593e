package audit

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// Round describes a round of shipping, which begins where the previous one ends.
type Round struct {
	// Through is the round's last sequence number.
	Through uint64
	// Doublings gives the number of homes among which the round's entries are divided: the cluster's original number of
	// shards, doubled so many times.
	Doublings uint8
}

// doublingsShift is the position of Round.Doublings in a shipping mark.
const doublingsShift = 56

// mark returns the round's stored form, in both frames and segment headers.
func (r Round) mark() uint64 { return uint64(r.Doublings)<<doublingsShift | r.Through }

func roundOf(mark uint64) Round {
	return Round{mark & (1<<doublingsShift - 1), uint8(mark >> doublingsShift)}
}

// UnfinishedRounds returns the rounds that follow the shipped mark, in order, as they were passed to MarkShipping. It
// reads every segment that has unshipped entries, unless there is no such round.
func (l *Log) UnfinishedRounds() ([]Round, error) {
	l.mu.Lock()
	segments, shipped, newest := slices.Clone(l.files.segments), l.progress.shipped, l.progress.shipping
	l.mu.Unlock()
	if newest == 0 {
		return nil, nil
	}
	var marks []uint64
	for i, s := range segments {
		if i+1 < len(segments) && segments[i+1].first <= shipped {
			continue
		}
		data, err := l.read(s.number, s.end)
		if err != nil {
			return nil, err
		}
		marks = appendShippingMarks(marks, data)
	}
	// If a round was marked again after a failure, the later mark counts.
	var rounds []Round
	for _, mark := range slices.Backward(append(marks, newest)) {
		if r := roundOf(mark); shipped < r.Through && r.Through <= roundOf(newest).Through {
			rounds = append(rounds, r)
		}
	}
	slices.SortStableFunc(rounds, func(a, b Round) int { return cmp.Compare(a.Through, b.Through) })
	return slices.CompactFunc(rounds, func(a, b Round) bool { return a.Through == b.Through }), nil
}

// appendShippingMarks appends the shipping marks of a segment, skipping altered frames. The header counts too: it
// repeats a mark whose own sync failed.
func appendShippingMarks(marks []uint64, segment []byte) []uint64 {
	var before link
	for {
		f, err := decodeFrame(segment, 0)
		if err != nil {
			return marks
		}
		switch {
		case f.kind == kindHead:
			if h, _, _, err := decodeHeader(f.body); err == nil && linkOf(h.before, f.raw) == f.link {
				marks = append(marks, h.shipping)
			}
		case f.kind == kindShipping && len(f.body) == 8 && linkOf(before, f.raw) == f.link:
			marks = append(marks, binary.BigEndian.Uint64(f.body))
		}
		before, segment = f.link, segment[f.size:]
	}
}
