package audit

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"vertebra/storage/record"
)

// Place is a block in which somebody's accesses are. It says who by the mark alone: whoever reads the block sees
// whether it is they.
type Place struct {
	Mark uint32
	// Own: all that the block has of the person are the person's own questions and reads.
	Own bool
	// Crowded stands for all places of a person who is in more blocks than are listed: the other fields but Mark
	// say nothing then.
	Crowded bool
	// Time is that of the block's last access, in seconds since 1970.
	Time int64
	// Log, After and Part are the block's name.
	Log   string
	After uint64
	Part  uint64
}

// Rest is the rest of the key of the place's block.
func (p Place) Rest() string { return blockRest(p.Log, p.After, p.Part) }

func blockRest(log string, after, part uint64) string {
	return fmt.Sprintf("%s/%016x/%04x", log, after, part)
}

// cutRest is the reverse of blockRest.
func cutRest(rest string) (log string, after, part uint64, ok bool) {
	at := strings.LastIndexByte(rest, '/')
	if at < 0 {
		return "", 0, 0, false
	}
	part, err := strconv.ParseUint(rest[at+1:], 16, 64)
	if rest = rest[:at]; err != nil {
		return "", 0, 0, false
	}
	if at = strings.LastIndexByte(rest, '/'); at < 0 {
		return "", 0, 0, false
	}
	after, err = strconv.ParseUint(rest[at+1:], 16, 64)
	return rest[:at], after, part, err == nil
}

// Places lists the people of a block that is kept under a key, each once, and the time in which its accesses were.
func (b *Block) Places(rest string) (places []Place, first, last int64) {
	log, after, part, ok := cutRest(rest)
	if !ok || len(b.Lines) == 0 {
		return nil, 0, 0
	}
	last = b.last().Unix()
	first = last
	for _, l := range b.Lines {
		first = min(first, l.Time/1e6)
		names := l.names()
		for person := names.person(); person != nil; person = names.person() {
			places = append(places, Place{Mark: mark(person), Own: string(person) == string(names.patient), Time: last, Log: log, After: after, Part: part})
		}
	}
	sortPlaces(places)
	return slices.CompactFunc(places, func(a, b Place) bool { return a.Mark == b.Mark }), first, last // others' before their own
}

// sortPlaces puts places in the order in which pieces have them.
func sortPlaces(places []Place) {
	slices.SortFunc(places, func(a, b Place) int {
		if a.Mark != b.Mark { // nearly always: the rest costs several times as much
			return cmp.Compare(a.Mark, b.Mark)
		}
		own := func(p Place) int {
			if p.Own {
				return 1
			}
			return 0
		}
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Log, b.Log), cmp.Compare(a.After, b.After), cmp.Compare(a.Part, b.Part), own(a)-own(b))
	})
}

// A run of places is divided into pieces by the first bits of the marks, so that a person is found with one read. A
// piece is a record, or several where its marks are uneven.
const (
	// piecePlaces is how many places a piece has, about.
	piecePlaces = 1024
	// chunkBytes is how long a record of a piece gets, about: a person has crowdedPlaces at most.
	chunkBytes = 128 << 10
	// crowdedPlaces is in how many blocks of a run a person may be to have them listed. Of whom there are more, blocks
	// are found by their own search records.
	crowdedPlaces = 4096
	// placesVersion is the form of a piece's bytes.
	placesVersion = 1
)

// bitsFor says into how many pieces a run of so many places is divided: two to the power of it.
func bitsFor(places uint64) int { return bits.Len64(places / piecePlaces) }

// pieceOf is the number of the piece in which a mark is.
func pieceOf(mark uint32, bits int) uint32 { return uint32(uint64(mark) >> (32 - bits)) }

// encodePlaces makes the records of one piece out of its places, which it sorts. A piece without any has none.
func encodePlaces(places []Place) (records [][]byte) {
	sortPlaces(places)
	var body []byte
	var table placeTable
	for len(places) > 0 {
		n := 1
		for n < len(places) && places[n].Mark == places[0].Mark {
			n++
		}
		if body == nil {
			t := placeTable{time: math.MaxInt64}
			for _, p := range places {
				at := slices.Index(t.logs, p.Log)
				if at < 0 {
					at, t.logs, t.after = len(t.logs), append(t.logs, p.Log), append(t.after, p.After)
				}
				t.after[at], t.time = min(t.after[at], p.After), min(t.time, p.Time)
			}
			table = t
			body = binary.AppendUvarint(binary.AppendVarint([]byte{placesVersion, 0}, table.time), uint64(len(table.logs)))
			for i, log := range table.logs {
				body = binary.AppendUvarint(appendText(body, log), table.after[i])
			}
		}
		body = table.appendPerson(body, slices.Compact(places[:n]))
		if places = places[n:]; len(body) >= chunkBytes || len(places) == 0 {
			if len(places) > 0 {
				body[1] = 1 // there is another
			}
			records, body = append(records, body), nil
		}
	}
	return records
}

// placeTable is what places of a record count from.
type placeTable struct {
	logs  []string
	after []uint64 // the lowest of each log
	time  int64    // the lowest
	mark  uint32   // of the person before
}

// appendPerson appends the places of one person.
func (t *placeTable) appendPerson(b []byte, places []Place) []byte {
	b = binary.AppendUvarint(b, uint64(places[0].Mark-t.mark))
	t.mark = places[0].Mark
	if len(places) > crowdedPlaces || slices.ContainsFunc(places, func(p Place) bool { return p.Crowded }) {
		return binary.AppendUvarint(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(len(places)))
	before := t.time
	for _, p := range places {
		at := slices.Index(t.logs, p.Log)
		own := 0
		if p.Own {
			own = 1
		}
		b = binary.AppendUvarint(b, uint64(p.Time-before))
		b = binary.AppendUvarint(b, uint64(2*at+own))
		b = binary.AppendUvarint(b, p.After-t.after[at])
		b = binary.AppendUvarint(b, p.Part)
		before = p.Time
	}
	return b
}

// decodePlaces returns the places of one record, all or those of one mark, and whether the piece has another record.
func decodePlaces(body []byte, only *uint32) (places []Place, more bool, err error) {
	c := record.Cutter{Rest: body}
	version := c.Byte()
	more = c.Byte() == 1
	t := placeTable{time: c.Varint()}
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		t.logs, t.after = append(t.logs, string(c.Bytes())), append(t.after, c.Uvarint())
	}
	for len(c.Rest) > 0 {
		t.mark += uint32(c.Uvarint())
		n, wanted := c.Uvarint(), only == nil || *only == t.mark
		if n == 0 && wanted {
			places = append(places, Place{Mark: t.mark, Crowded: true})
		}
		for before := t.time; n > 0 && !c.Bad; n-- {
			p := Place{Mark: t.mark, Time: before + int64(c.Uvarint())}
			at := c.Uvarint()
			p.Own, at = at%2 == 1, at/2
			if at >= uint64(len(t.logs)) {
				return nil, false, ErrCorrupt
			}
			p.Log, p.After, p.Part = t.logs[at], t.after[at]+c.Uvarint(), c.Uvarint()
			if before = p.Time; wanted {
				places = append(places, p)
			}
		}
		if only != nil && t.mark >= *only { // a person is in one record
			more = false
			break
		}
	}
	if version != placesVersion || c.Bad {
		return nil, false, ErrCorrupt
	}
	return places, more, nil
}

// placeKey names a record of a piece.
func placeKey(home record.Subject, run uint64, piece uint32, n int) record.Key {
	return record.Key{Subject: home, Table: record.AuditIndexes, Rest: fmt.Sprintf("%016x/%08x/%04x", run, piece, n)}
}
