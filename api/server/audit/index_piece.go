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

// IndexEntry is an index entry that links a patient's mark to a block. Marks can collide, so readers must filter the block's
// entries.
type IndexEntry struct {
	Mark uint32
	// Own is set if the block has only the patient's own accesses to the record.
	Own bool
	// Overflow marks a placeholder for a patient with too many blocks to list. Only Mark is then meaningful.
	Overflow bool
	// Time is the time of the block's last entry, in Unix seconds.
	Time int64
	// Log, After and Part identify the block.
	Log   string
	After uint64
	Part  uint64
}

// Rest returns the Key.Rest of the block.
func (p IndexEntry) Rest() string { return blockRest(p.Log, p.After, p.Part) }

func blockRest(log string, after, part uint64) string {
	return fmt.Sprintf("%s/%016x/%04x", log, after, part)
}

// parseBlockRest is the reverse of blockRest.
func parseBlockRest(rest string) (log string, after, part uint64, ok bool) {
	at := strings.LastIndexByte(rest, '/')
	if at < 0 {
		return "", 0, 0, false
	}
	part, err := strconv.ParseUint(rest[at+1:], 16, 64)
	rest = rest[:at]
	if err != nil {
		return "", 0, 0, false
	}
	if at = strings.LastIndexByte(rest, '/'); at < 0 {
		return "", 0, 0, false
	}
	after, err = strconv.ParseUint(rest[at+1:], 16, 64)
	return rest[:at], after, part, err == nil
}

// IndexEntries returns one index entry for each distinct mark in the block stored under rest, and the times of its first and
// last accesses.
func (b *Block) IndexEntries(rest string) (places []IndexEntry, first, last int64) {
	log, after, part, ok := parseBlockRest(rest)
	if !ok || len(b.Lines) == 0 {
		return nil, 0, 0
	}
	last = b.End().Unix()
	first = last
	for _, l := range b.Lines {
		first = min(first, l.Time/1e6)
		names := l.names()
		for person := names.person(); person != nil; person = names.person() {
			places = append(places, IndexEntry{Mark: mark(person), Own: string(person) == string(names.patient), Time: last, Log: log, After: after, Part: part})
		}
	}
	sortIndexEntries(places)
	return slices.CompactFunc(places, func(a, b IndexEntry) bool { return a.Mark == b.Mark }), first, last // Own sorts last, so another caller's access wins
}

// sortIndexEntries sorts index entries into their stored order.
func sortIndexEntries(places []IndexEntry) {
	slices.SortFunc(places, func(a, b IndexEntry) int {
		if a.Mark != b.Mark { // fast path
			return cmp.Compare(a.Mark, b.Mark)
		}
		own := func(p IndexEntry) int {
			if p.Own {
				return 1
			}
			return 0
		}
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Log, b.Log), cmp.Compare(a.After, b.After), cmp.Compare(a.Part, b.Part), own(a)-own(b))
	})
}

// A run is divided into pieces by the leading bits of the mark, so a look-up needs one read. A piece is one record, or
// several if it is unusually large.
const (
	// entriesPerPiece is the target number of entries in a piece.
	entriesPerPiece = 1024
	// chunkBytes is the target size of a record. One mark's entries are never split, and may exceed it.
	chunkBytes = 128 << 10
	// maxBlocksPerMark limits the blocks listed for one mark in a run. Beyond it, queries fall back to the blocks'
	// postings.
	maxBlocksPerMark = 4096
	// placesVersion is the current encoding of pieces.
	placesVersion = 1
)

// bitsFor returns log2 of the number of pieces for a run with the given number of entries.
func bitsFor(places uint64) int { return bits.Len64(places / entriesPerPiece) }

// pieceOf returns the number of the piece that holds mark.
func pieceOf(mark uint32, bits int) uint32 { return uint32(uint64(mark) >> (32 - bits)) }

// encodePiece sorts a piece's entries in place and encodes them as records. An empty piece has no records.
func encodePiece(places []IndexEntry) (records [][]byte) {
	sortIndexEntries(places)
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
				body[1] = 1 // another record follows
			}
			records, body = append(records, body), nil
		}
	}
	return records
}

// placeTable holds the base values for a record's delta encoding.
type placeTable struct {
	logs  []string
	after []uint64 // the lowest of each log
	time  int64    // the lowest
	mark  uint32   // the previous mark
}

// appendPerson appends the entries of one mark.
func (t *placeTable) appendPerson(b []byte, places []IndexEntry) []byte {
	b = binary.AppendUvarint(b, uint64(places[0].Mark-t.mark))
	t.mark = places[0].Mark
	if len(places) > maxBlocksPerMark || slices.ContainsFunc(places, func(p IndexEntry) bool { return p.Overflow }) {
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

// decodePiece decodes a record, keeping just one mark if only is set. It reports whether the piece's next record must
// be read too.
func decodePiece(body []byte, only *uint32) (places []IndexEntry, more bool, err error) {
	c := record.Decoder{Rest: body}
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
			places = append(places, IndexEntry{Mark: t.mark, Overflow: true})
		}
		for before := t.time; n > 0 && !c.Bad; n-- {
			p := IndexEntry{Mark: t.mark, Time: before + int64(c.Uvarint())}
			at := c.Uvarint()
			p.Own, at = at%2 == 1, at/2
			if at >= uint64(len(t.logs)) {
				return nil, false, ErrCorrupt
			}
			p.Log, p.After, p.Part = t.logs[at], t.after[at]+c.Uvarint(), c.Uvarint()
			before = p.Time
			if wanted {
				places = append(places, p)
			}
		}
		if only != nil && t.mark >= *only { // a mark never spans records
			more = false
			break
		}
	}
	if version != placesVersion || c.Bad {
		return nil, false, ErrCorrupt
	}
	return places, more, nil
}

// pieceKey names a record of a piece.
func pieceKey(home record.Subject, run uint64, piece uint32, n int) record.Key {
	return record.Key{Subject: home, Table: record.AuditIndexes, Rest: fmt.Sprintf("%016x/%08x/%04x", run, piece, n)}
}
