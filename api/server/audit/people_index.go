package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/index"
	"vertebra/storage/record"
)

// PeopleIndex says in which blocks of a shard people are, so that a question about one costs by that person's
// accesses and not by everybody's. It is made beside the shard's other work, by the node that leads it, from the
// blocks that are there: whichever build wrote them, and without a write for any access.
//
// It is a log-structured merge tree of places. A step takes the next blocks up into a run, sorted by person, and
// runs of like size are merged, up to a month: after years there are some hundred runs, and a question reads one
// piece of each. Blocks that are in no run yet are found by their own search records, as all once were.
//
// What is certain is this: a block whose last access was at or before Through is in a run, unless it is found by a later
// time too. So a question asks the runs, and the search for what is later. Through moves on in two steps:
//
//  1. Closed is set. Whoever writes a block reads the index, and has the write fail if that changes meanwhile. From then on
//     a block with accesses of before Closed is found by a time behind it too (Admit).
//  2. The blocks that are found by times up to Closed are taken up, the oldest first. Through follows with each step, so
//     that an index of years of blocks is of use long before it has them all.
//
// The index says of a person a mark of 32 bits, which three people in ten thousand of a country share with another, and when
// and through which node somebody had to do with them; not who, and not what for. A run goes with the last of its blocks.
type PeopleIndex struct {
	Heed
	// Through: see above. In seconds since 1970.
	Through int64 `json:"through"`
	Runs    []Run `json:"runs"`
	// Merge is under way; nil when none is.
	Merge *Merge `json:"merge,omitempty"`
	// Next is the number of the next run.
	Next uint64 `json:"next"`
	// Filling: Closed is as it was when the first block was taken up. What came late since is found at one second: the
	// one behind Closed.
	Filling bool `json:"filling,omitempty"`
	// Span is of how many seconds the next step may take the blocks up, about; 0 is any number.
	Span int64 `json:"span,omitempty"`
	// Check is there after a step of an earlier build (see byName).
	Check *struct {
		Taken map[string]string `json:"taken"`
	} `json:"check,omitempty"`
}

// Heed is what of the index whoever writes a block goes by. It is in the record's attributes, so that the rest need
// not be read.
type Heed struct {
	Closed int64 `json:"closed"`
	// Taken is for nodes of earlier builds, which take blocks up in the order of their names: the rest of the key of the last
	// one that they need not, for each log.
	Taken map[string]string `json:"taken"`
}

// Run is a sorted part of the index.
type Run struct {
	Number uint64 `json:"number"`
	Level  int    `json:"level"`
	// First and Last are when the accesses were, in seconds since 1970; Newest is the rest of a key: of the block of
	// the last ones.
	First  int64  `json:"first"`
	Last   int64  `json:"last"`
	Newest string `json:"newest"`
	Places uint64 `json:"places"`
	Bits   int    `json:"bits"` // see bitsFor
}

// Merge makes one run of several, some pieces at a time.
type Merge struct {
	Into Run      `json:"into"`
	Of   []uint64 `json:"of"`
	// Piece is the next one to be made.
	Piece uint32 `json:"piece"`
}

// StepSizes bound the steps that make an index.
type StepSizes struct {
	// Places and Blocks bound a step, and so the memory that it takes.
	Places, Blocks int
	// Few blocks are not worth a run: to find them by their search records costs a question less than a millisecond.
	Few int
	// Merge is how many runs of a level are merged, and from how many runs on blocks wait for that.
	Merge, Runs int
}

// UsualSteps are those of nodes.
var UsualSteps = StepSizes{Places: 1 << 18, Blocks: 1 << 13, Few: 512, Merge: 16, Runs: 512}

const (
	// mergeSpan bounds the time of a merged run in seconds, since a run goes only when all of its blocks have gone.
	mergeSpan = 31 * 24 * 3600
	// removeAtOnce bounds the records that a step removes.
	removeAtOnce = 1000
	// spanRise is how many times as much time is taken up next where little was found.
	spanRise = 4
	// writeBytes bounds the records that are written together.
	writeBytes = 512 << 10
)

// IndexKey names the record of a shard's index. home is the subject of the shard's blocks.
func IndexKey(home record.Subject) record.Key {
	return record.Key{Subject: home, Table: record.AuditIndexes}
}

// NewPeopleIndex is the index of a shard that has none.
func NewPeopleIndex(now time.Time) PeopleIndex {
	return PeopleIndex{Heed: Heed{Closed: now.Unix()}, Next: 1, Filling: true}
}

// DecodePeopleIndex reads what Write wrote.
func DecodePeopleIndex(rec record.Record) (x PeopleIndex, err error) {
	if err := json.Unmarshal(rec.Body, &x); err != nil {
		return x, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	x.Heed, err = decodeHeed(rec)
	return x, err
}

func decodeHeed(rec record.Record) (h Heed, err error) {
	if err := json.Unmarshal(rec.Attributes, &h); err != nil {
		return h, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return h, nil
}

// Write is the write of the index's record; the next step is due at a time.
func (x *PeopleIndex) Write(home record.Subject, version uint64, due time.Time) (record.Write, error) {
	heed, err := json.Marshal(x.Heed)
	if err != nil {
		return record.Write{}, err
	}
	whole := *x
	whole.Heed = Heed{} // once is enough
	body, err := json.Marshal(whole)
	return record.Write{Key: IndexKey(home), Version: version, Attributes: heed, Body: body, Postings: []record.Posting{record.Due(due)}}, err
}

// Admit makes the write of a new block one that the index, as its record is now, will not miss. It may add a write of that
// record.
func Admit(block record.Write, indexed record.Record) (writes []record.Write, err error) {
	heed, err := decodeHeed(indexed)
	if err != nil {
		return nil, err
	}
	writes = []record.Write{block}
	if last := blockTime(block); !last.After(time.Unix(heed.Closed, 0)) {
		// The block is found by a later time too, as well by its people as by its time.
		w := &writes[0]
		own, also := index.Document(w.Document).First(fieldTime), time.Unix(heed.Closed+1, 0).UTC().Format(timeForm)
		w.Document = index.Document(slices.Clone(w.Document)).With(fieldTime, also)
		for _, p := range slices.Clone(w.Postings) {
			if p.Field != record.FieldDue {
				p.Value = bytes.Replace(p.Value, []byte(own), []byte(also), 1)
				w.Postings = append(w.Postings, p)
			}
		}
	}
	log, _, _, _ := cutRest(block.Key.Rest)
	if taken, any := heed.Taken[log]; !any || taken < block.Key.Rest {
		return writes, nil
	}
	// A log that lost its end gives numbers again, so the name stands before blocks that were taken up. Taking those up
	// again does no harm.
	heed.Taken = maps.Clone(heed.Taken)
	heed.Taken[log] = strings.TrimRight(block.Key.Rest, "0123456789abcdef") // before this block, behind all earlier ones
	attributes, err := json.Marshal(heed)
	return append(writes, record.Write{
		Key: indexed.Key, Version: indexed.Version + 1, Attributes: attributes, Body: indexed.Body,
		Postings: []record.Posting{record.Due(time.UnixMicro(indexed.Time).Add(time.Minute))},
	}), err
}

// Finder finds the blocks of the shard that end in a time, both ends included, by what has been written until now. It returns
// some of them, and false, where there are more than limit.
type Finder func(from, to time.Time, limit int) (blocks []FoundBlock, all bool, err error)

// Step takes the next blocks up, or merges, or removes what is not needed any more, and reports whether there is more to be
// done soon. write writes some of the index's records, unless the index was changed meanwhile; the index itself is written by
// the caller, behind them. damaged counts blocks that cannot be read.
func (x *PeopleIndex) Step(v record.Reader, home record.Subject, now time.Time, sizes StepSizes, find Finder, write func([]record.Write) error) (more bool, damaged int, err error) {
	x.byTime(now)
	if removed, err := x.remove(v, home, write); removed > 0 || err != nil {
		return true, 0, err
	}
	if err := x.expire(v, home, find); err != nil {
		return false, 0, err
	}
	if x.Merge == nil && len(x.Runs) >= sizes.Runs {
		x.Merge = x.nextMerge(sizes.Merge)
	}
	if x.Merge == nil { // blocks before merges: what is in no run makes questions dearer than many runs do
		if more, damaged, err := x.take(v, home, now, sizes, find, write); more || err != nil {
			return more, damaged, err
		}
	}
	if x.Merge == nil {
		x.Merge = x.nextMerge(sizes.Merge)
	}
	if x.Merge == nil {
		return false, 0, nil
	}
	return true, 0, x.merge(v, home, sizes, write)
}

// byTime makes the index one whose blocks are taken up by time. Earlier builds do so by name, and know only at the end through
// which time they have all: what one of them has begun is begun anew. They may lead the shard again, and go by Taken then.
func (x *PeopleIndex) byTime(now time.Time) {
	if x.Check != nil { // of what was taken up last they had yet to see whether that was all
		for log, last := range x.Taken {
			if before, known := x.Check.Taken[log]; known {
				x.Taken[log] = min(before, last)
			} else {
				delete(x.Taken, log)
			}
		}
		x.Check = nil
	}
	if x.Through == 0 && !x.Filling {
		x.Filling, x.Closed = true, max(now.Unix(), x.Closed)
		x.Taken, x.Runs, x.Merge = nil, nil, nil
	}
}

// remove removes records of runs that the index does not have: those that were merged, that went with their blocks, or whose
// step was cut off.
func (x *PeopleIndex) remove(v record.Reader, home record.Subject, write func([]record.Write) error) (int, error) {
	known := map[string]bool{}
	for _, r := range x.Runs {
		known[fmt.Sprintf("%016x", r.Number)] = true
	}
	if x.Merge != nil {
		known[fmt.Sprintf("%016x", x.Merge.Into.Number)] = true
	}
	var gone []record.Write
	for from := "0"; from != ""; {
		next := ""
		for rec, err := range v.ScanFrom(home, record.AuditIndexes, from) {
			if err != nil {
				return 0, err
			}
			if run, _, _ := strings.Cut(rec.Key.Rest, "/"); known[run] {
				next = run + "0" // which is behind all of it
				break
			}
			if gone = append(gone, record.Write{Key: rec.Key}); len(gone) == removeAtOnce {
				break
			}
		}
		from = next
	}
	if len(gone) == 0 {
		return 0, nil
	}
	return len(gone), write(gone)
}

// expire leaves the oldest run out if its blocks have all been forgotten. The newest of them is mostly the last to go, but not
// where blocks are kept for less time than they once were.
func (x *PeopleIndex) expire(v record.Reader, home record.Subject, find Finder) error {
	if x.Merge != nil || len(x.Runs) == 0 {
		return nil
	}
	oldest := slices.MinFunc(x.Runs, func(a, b Run) int { return int(a.Last - b.Last) })
	_, there, err := v.Get(record.Key{Subject: home, Table: record.AuditBlocks, Rest: oldest.Newest})
	if err != nil || there {
		return err
	}
	left, all, err := find(time.Unix(oldest.First, 0), time.Unix(oldest.Last, 0), 1)
	if err == nil && all && len(left) == 0 {
		x.Runs = slices.DeleteFunc(x.Runs, func(r Run) bool { return r.Number == oldest.Number })
	}
	return err
}

// take takes up the oldest blocks that are in no run, and reports whether there were any that are worth it.
func (x *PeopleIndex) take(v record.Reader, home record.Subject, now time.Time, sizes StepSizes, find Finder, write func([]record.Write) error) (taken bool, damaged int, err error) {
	// The next blocks, and through when they go: as much time as the last step had, or more where that holds few.
	var blocks []FoundBlock
	var through int64
	for to, span := int64(0), x.Span; err == nil && through == to && to < x.Closed && len(blocks) < sizes.Few; span *= spanRise {
		if to = x.Closed; span > 0 {
			to = min(to, x.Through+span)
		}
		blocks, through, err = oldestBlocks(find, x.Through+1, to, sizes.Blocks)
	}
	if err != nil {
		return false, 0, err
	}
	if through == x.Closed && len(blocks) < sizes.Few {
		x.Filling = x.Through == 0
		x.Closed = max(now.Unix(), x.Closed)
		return false, 0, nil
	}
	next, cut := runMaker{index: x, home: home, write: write}, false
	for i, b := range blocks {
		// Where a second ends the step may. Those that are found by a later time than theirs come first.
		if len(next.places) >= sizes.Places {
			if b.Time > x.Through && b.Time > blocks[i-1].Time {
				through, cut = b.Time-1, true
				break
			}
			if err := next.finish(); err != nil {
				return false, damaged, err
			}
		}
		rec, found, err := v.Get(b.Key)
		if err != nil {
			return false, damaged, err
		}
		if !found { // forgotten, or so late that it is found by a later time
			continue
		}
		block, err := DecodeBlock(rec.Body)
		if err != nil {
			damaged++
			continue
		}
		next.add(&block, b.Key.Rest)
	}
	if err := next.finish(); err != nil {
		return false, damaged, err
	}
	if x.Span = through - x.Through; len(blocks) < sizes.Blocks/2 && !cut {
		x.Span *= spanRise
	}
	if x.Through = through; through == x.Closed {
		x.Filling = false
		x.Closed = max(now.Unix(), x.Closed)
	}
	return true, damaged, nil
}

// oldestBlocks finds the blocks of the first part of a time, in the order of their times, and through when that part goes.
func oldestBlocks(find Finder, from, to int64, limit int) (blocks []FoundBlock, through int64, err error) {
	for from <= to {
		blocks, all, err := find(time.Unix(from, 0), time.Unix(to, 0), limit)
		if err != nil || all {
			return blocks, to, err
		}
		if from == to {
			limit *= 2
			continue
		}
		// Mostly the oldest were found, and there are as many as are wanted until the last of them.
		last := int64(0)
		if len(blocks) > 0 {
			last = blocks[len(blocks)-1].Time - 1
		}
		if to = from + (to-from)/2; last >= from && last < to {
			to = last
		}
	}
	return nil, to, nil
}

// runMaker makes runs of blocks.
type runMaker struct {
	index  *PeopleIndex
	home   record.Subject
	write  func([]record.Write) error
	run    Run
	places []Place
}

func (m *runMaker) add(b *Block, rest string) {
	some, first, last := b.Places(rest)
	if len(some) == 0 {
		return
	}
	if len(m.places) == 0 {
		m.run = Run{First: first}
	}
	m.places = append(m.places, some...)
	if m.run.First = min(m.run.First, first); last >= m.run.Last {
		m.run.Last, m.run.Newest = last, rest
	}
}

// finish writes the run, unless it is empty.
func (m *runMaker) finish() error {
	if len(m.places) == 0 {
		return nil
	}
	m.run.Number, m.run.Places = m.index.Next, uint64(len(m.places))
	m.run.Bits = bitsFor(m.run.Places)
	places := m.places
	sortPlaces(places)
	out := placeWriter{home: m.home, write: m.write}
	for len(places) > 0 {
		piece, n := pieceOf(places[0].Mark, m.run.Bits), 1
		for n < len(places) && pieceOf(places[n].Mark, m.run.Bits) == piece {
			n++
		}
		if err := out.add(m.run.Number, piece, places[:n]); err != nil {
			return err
		}
		places = places[n:]
	}
	if err := out.flush(); err != nil {
		return err
	}
	m.index.Next++
	m.index.Runs = append(m.index.Runs, m.run)
	m.places = m.places[:0]
	return nil
}

// placeWriter writes pieces, some together.
type placeWriter struct {
	home    record.Subject
	write   func([]record.Write) error
	waiting []record.Write
	bytes   int
}

func (w *placeWriter) add(run uint64, piece uint32, places []Place) error {
	for i, body := range encodePlaces(places) {
		if w.bytes+len(body) > writeBytes {
			if err := w.flush(); err != nil {
				return err
			}
		}
		w.waiting = append(w.waiting, record.Write{Key: placeKey(w.home, run, piece, i), Version: 1, Body: body})
		w.bytes += len(body)
	}
	return nil
}

func (w *placeWriter) flush() error {
	if len(w.waiting) == 0 {
		return nil
	}
	err := w.write(w.waiting)
	w.waiting, w.bytes = nil, 0
	return err
}

// nextMerge returns the next merge that is due, the smallest runs first; nil for none.
func (x *PeopleIndex) nextMerge(n int) *Merge {
	levels := map[int][]Run{}
	for _, r := range x.Runs {
		levels[r.Level] = append(levels[r.Level], r)
	}
	for _, level := range slices.Sorted(maps.Keys(levels)) {
		runs := levels[level]
		slices.SortFunc(runs, func(a, b Run) int { return int(a.First - b.First) })
		for i := 0; i+n <= len(runs); i++ {
			some := runs[i : i+n]
			into := Run{Number: x.Next, Level: level + 1, First: some[0].First}
			m := Merge{}
			for _, r := range some {
				into.Places += r.Places
				if m.Of = append(m.Of, r.Number); r.Last >= into.Last {
					into.Last, into.Newest = r.Last, r.Newest
				}
			}
			if into.Last-into.First <= mergeSpan {
				into.Bits = bitsFor(into.Places)
				m.Into = into
				x.Next++
				return &m
			}
		}
	}
	return nil
}

// merge makes the next pieces of the merge under way. A run is divided into no fewer pieces than any that it is made of, so
// all of one piece comes from one piece of each.
func (x *PeopleIndex) merge(v record.Reader, home record.Subject, sizes StepSizes, write func([]record.Write) error) error {
	m := x.Merge
	var from []*pieceReader
	for _, r := range x.Runs {
		if slices.Contains(m.Of, r.Number) {
			from = append(from, &pieceReader{run: r})
		}
	}
	out := placeWriter{home: home, write: write}
	pieces := uint32(1) << m.Into.Bits
	for merged := 0; m.Piece < pieces && merged < sizes.Places; m.Piece++ {
		var places []Place
		for _, r := range from {
			some, err := r.within(v, home, m.Piece, m.Into.Bits)
			if err != nil {
				return err
			}
			places = append(places, some...)
		}
		merged += len(places)
		if err := out.add(m.Into.Number, m.Piece, places); err != nil {
			return err
		}
	}
	if err := out.flush(); err != nil || m.Piece < pieces {
		return err
	}
	x.Runs = append(slices.DeleteFunc(x.Runs, func(r Run) bool { return slices.Contains(m.Of, r.Number) }), m.Into)
	x.Merge = nil
	return nil
}

// pieceReader reads the pieces of a run one after the other.
type pieceReader struct {
	run    Run
	read   bool
	piece  uint32
	places []Place // that are left of it
}

// within returns the places that are in a piece of a finer division.
func (r *pieceReader) within(v record.Reader, home record.Subject, piece uint32, bits int) ([]Place, error) {
	if coarse := piece >> (bits - r.run.Bits); !r.read || r.piece != coarse {
		var err error
		if r.places, err = readPiece(v, home, r.run.Number, coarse, nil); err != nil {
			return nil, err
		}
		r.read, r.piece = true, coarse
	}
	from, _ := slices.BinarySearchFunc(r.places, piece, func(p Place, piece uint32) int { return int(int64(pieceOf(p.Mark, bits)) - int64(piece)) })
	to := from
	for to < len(r.places) && pieceOf(r.places[to].Mark, bits) == piece {
		to++
	}
	return r.places[from:to], nil
}

// readPiece reads all places of a piece, or those of one mark.
func readPiece(v record.Reader, home record.Subject, run uint64, piece uint32, only *uint32) (places []Place, err error) {
	for n, more := 0, true; more; n++ {
		rec, found, err := v.Get(placeKey(home, run, piece, n))
		if err != nil || !found { // nobody is in it
			return places, err
		}
		var some []Place
		if some, more, err = decodePlaces(rec.Body, only); err != nil {
			return nil, err
		}
		places = append(places, some...)
	}
	return places, nil
}

// Find returns the blocks in which there may be accesses to a person within a time, oldest first; those with only the
// person's own beside the others. It returns false when there are too many to be listed.
func (x *PeopleIndex) Find(v record.Reader, home record.Subject, q *Question) (places []Place, listed bool, err error) {
	wanted := mark([]byte(q.Person))
	from, to := q.Blocks()
	for _, run := range x.Runs {
		if run.Last < from.Unix() || run.First > q.To.Unix() {
			continue
		}
		some, err := readPiece(v, home, run.Number, pieceOf(wanted, run.Bits), &wanted)
		if err != nil {
			return nil, false, err
		}
		for _, p := range some {
			if p.Crowded {
				return nil, false, nil
			}
			if p.Time >= from.Unix() && p.Time <= to.Unix() {
				places = append(places, p)
			}
		}
	}
	sortPlaces(places)
	return slices.Compact(places), true, nil
}
