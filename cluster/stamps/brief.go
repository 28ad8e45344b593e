package stamps

import (
	"encoding/binary"
	"errors"
)

// briefRuns is the number of runs in a brief note: the current one, and the one that the peer may still hold.
const briefRuns = 2

// AppendBrief appends a note in the form for [Ledger.Keep], which has only the latest runs. Such a note is sent every
// second, so it must be small enough to delay nothing on a narrow link.
func (n Note) AppendBrief(b []byte) []byte {
	h := n.Shown
	if older := len(h.Runs) - briefRuns; older > 0 {
		h = History{Runs: h.Runs[older:], Forgotten: h.Runs[older-1].Run}
	}
	b = binary.AppendUvarint(b, h.Forgotten)
	for _, s := range append([]Stamp{n.Held}, h.Runs...) {
		b = binary.AppendUvarint(b, s.Run)
		b = binary.AppendUvarint(b, s.ID)
		b = binary.AppendUvarint(b, s.Count)
	}
	return b
}

var errMalformed = errors.New("stamps: malformed note")

// ParseBrief decodes the result of [Note.AppendBrief].
func ParseBrief(b []byte) (Note, error) {
	const stampValues = 3
	var values []uint64
	for len(b) > 0 {
		value, size := binary.Uvarint(b)
		if size <= 0 || len(values) > stampValues*(1+briefRuns) {
			return Note{}, errMalformed
		}
		values, b = append(values, value), b[size:]
	}
	if len(values) <= stampValues || len(values)%stampValues != 1 {
		return Note{}, errMalformed
	}
	var all []Stamp
	for rest := values[1:]; len(rest) > 0; rest = rest[stampValues:] {
		all = append(all, Stamp{Run: rest[0], ID: rest[1], Count: rest[2]})
	}
	return Note{Shown: History{Runs: all[1:], Forgotten: values[0]}, Held: all[0]}, nil
}
