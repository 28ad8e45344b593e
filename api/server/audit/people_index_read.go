package audit

import (
	"slices"

	"vertebra/storage/record"
)

// pieceReader reads the pieces of a run one after the other.
type pieceReader struct {
	run    Run
	read   bool
	piece  uint32
	places []IndexEntry // contents of the current piece
}

// within returns the entries that belong to the given piece of a run with 1<<bits pieces.
func (r *pieceReader) within(v record.Reader, home record.Subject, piece uint32, bits int) ([]IndexEntry, error) {
	if coarse := piece >> (bits - r.run.Bits); !r.read || r.piece != coarse {
		var err error
		if r.places, err = readPiece(v, home, r.run.Number, coarse, nil); err != nil {
			return nil, err
		}
		r.read, r.piece = true, coarse
	}
	from, _ := slices.BinarySearchFunc(r.places, piece, func(p IndexEntry, piece uint32) int { return int(int64(pieceOf(p.Mark, bits)) - int64(piece)) })
	to := from
	for to < len(r.places) && pieceOf(r.places[to].Mark, bits) == piece {
		to++
	}
	return r.places[from:to], nil
}

// readPiece returns the entries of a piece. If only is set, it returns just those with that mark.
func readPiece(v record.Reader, home record.Subject, run uint64, piece uint32, only *uint32) (places []IndexEntry, err error) {
	for n, more := 0, true; more; n++ {
		rec, found, err := v.Get(pieceKey(home, run, piece, n))
		if err != nil || !found { // an empty piece has no record
			return places, err
		}
		var some []IndexEntry
		if some, more, err = decodePiece(rec.Body, only); err != nil {
			return nil, err
		}
		places = append(places, some...)
	}
	return places, nil
}

// Find returns the blocks that may match q, oldest first, including those with only the patient's own accesses. It
// returns false if the patient is in too many blocks for the index to list.
func (x *PeopleIndex) Find(v record.Reader, home record.Subject, q *Query) (places []IndexEntry, listed bool, err error) {
	wanted := mark([]byte(q.Person))
	from, to := q.BlockTimeRange()
	for _, run := range x.Runs {
		if run.Last < from.Unix() || run.First > q.To.Unix() {
			continue
		}
		some, err := readPiece(v, home, run.Number, pieceOf(wanted, run.Bits), &wanted)
		if err != nil {
			return nil, false, err
		}
		for _, p := range some {
			if p.Overflow {
				return nil, false, nil
			}
			if p.Time >= from.Unix() && p.Time <= to.Unix() {
				places = append(places, p)
			}
		}
	}
	sortIndexEntries(places)
	return slices.Compact(places), true, nil
}
