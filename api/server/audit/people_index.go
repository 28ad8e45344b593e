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

// PeopleIndex maps patients to the blocks of one home, so that the cost of a query depends on one patient's accesses
// rather than on total traffic. The shard's leader builds it in the background from the stored blocks, so it adds no
// write per access and covers blocks from any release.
//
// It is a log-structured merge tree. Each step indexes the next blocks into a run sorted by patient, and runs of
// similar size are merged until they span a month. After years there are a few hundred runs, and a query reads one
// piece of each.
//
// The invariant is that a block that ends at or before Through is either in a run, or also has postings for a later
// time. A query therefore reads the runs, and searches the postings only for times after Through. Through advances in
// two phases:
//
//  1. Closed is raised. Every block write has the index record as a precondition, so from then on [PrepareBlockWrite] gives a
//     block that ends at or before Closed additional postings just after it.
//  2. The blocks with postings up to Closed are indexed, oldest first. Through advances with each step, so a partly
//     built index is already useful.
//
// The index stores only a 32-bit hash of the NHS number, a time and a node. It does not store the caller or the
// purpose. A run is deleted when its last block expires.
type PeopleIndex struct {
	IndexHeader
	// Through is the time up to which the index is complete, in Unix seconds.
	Through int64 `json:"through"`
	Runs    []Run `json:"runs"`
	// Merge is the merge in progress, if any.
	Merge *Merge `json:"merge,omitempty"`
	// Next is the number of the next run.
	Next uint64 `json:"next"`
	// Filling is set during the initial build. Closed has then not moved since the first block was indexed, so all late
	// blocks have postings at exactly Closed+1.
	Filling bool `json:"filling,omitempty"`
	// Span is the approximate number of seconds that the next step should cover. Zero means no limit.
	Span int64 `json:"span,omitempty"`
	// Check is set only by earlier releases. See upgradeState.
	Check *struct {
		Taken map[string]string `json:"taken"`
	} `json:"check,omitempty"`
}

// IndexHeader is the part of the index that block writers need. It is stored in the record's attributes, so that they need not
// decode the body.
type IndexHeader struct {
	Closed int64 `json:"closed"`
	// Taken is the cursor of earlier releases, which index blocks in key order. It maps each log to the key of the last
	// block that they may skip.
	Taken map[string]string `json:"taken"`
	// Chained is set once the home has a chain. Every later block must be signed.
	Chained bool `json:"chained,omitempty"`
}

// Run is a sorted part of the index.
type Run struct {
	Number uint64 `json:"number"`
	Level  int    `json:"level"`
	// First and Last bound the times of the run's entries, in Unix seconds. Newest is the Key.Rest of the block with
	// the latest entry.
	First  int64  `json:"first"`
	Last   int64  `json:"last"`
	Newest string `json:"newest"`
	Places uint64 `json:"places"`
	Bits   int    `json:"bits"` // see bitsFor
}

// Merge is the state of an incremental merge of several runs.
type Merge struct {
	Into Run      `json:"into"`
	Of   []uint64 `json:"of"`
	// Piece is the next piece to write.
	Piece uint32 `json:"piece"`
}

// StepSizes limits the work of an indexing step.
type StepSizes struct {
	// Places and Blocks limit a step's index entries and blocks, and so its memory.
	Places, Blocks int
	// MinBlocks is the minimum number of blocks for a run. Searching the postings of fewer blocks takes under a millisecond.
	MinBlocks int
	// Merge is the number of runs merged at a time. Once the index has Runs runs, merging takes priority over new
	// blocks.
	Merge, Runs int
}

// DefaultStepSizes holds the sizes used in production.
var DefaultStepSizes = StepSizes{Places: 1 << 18, Blocks: 1 << 13, MinBlocks: 512, Merge: 16, Runs: 512}

const (
	// mergeSpan limits the seconds that a merged run covers, because a run is deleted only when all its blocks have
	// expired.
	mergeSpan = 31 * 24 * 3600
	// removeAtOnce bounds the records that a step removes.
	removeAtOnce = 1000
	// wholeRunsPassed bounds the runs, of those that still have their last blocks, that the expiry looks beyond.
	wholeRunsPassed = 8
	// spanRise is the factor by which the time range grows when it contains few blocks.
	spanRise = 4
	// writeBytes limits the size of one mutation of index records.
	writeBytes = 512 << 10
)

// IndexKey returns the key of the index of the blocks that are stored under the subject home.
func IndexKey(home record.Subject) record.Key {
	return record.Key{Subject: home, Table: record.AuditIndexes}
}

// NewPeopleIndex returns an empty index.
func NewPeopleIndex(now time.Time) PeopleIndex {
	return PeopleIndex{IndexHeader: IndexHeader{Closed: now.Unix()}, Next: 1, Filling: true}
}

// NewCompleteIndex returns the index of a home that has no blocks yet. It is complete up to through, so the shard's
// older blocks are never searched for it.
func NewCompleteIndex(through time.Time) PeopleIndex {
	return PeopleIndex{IndexHeader: IndexHeader{Closed: through.Unix()}, Through: through.Unix(), Next: 1}
}

// DecodePeopleIndex decodes the record stored by [PeopleIndex.Write].
func DecodePeopleIndex(rec record.Record) (x PeopleIndex, err error) {
	if err := json.Unmarshal(rec.Body, &x); err != nil {
		return x, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	x.IndexHeader, err = DecodeIndexHeader(rec)
	return x, err
}

// DecodeIndexHeader decodes the attributes of an index record.
func DecodeIndexHeader(rec record.Record) (h IndexHeader, err error) {
	if err := json.Unmarshal(rec.Attributes, &h); err != nil {
		return h, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return h, nil
}

// Write returns the write that stores the index record and schedules the next step for due.
func (x *PeopleIndex) Write(home record.Subject, version uint64, due time.Time) (record.Write, error) {
	heed, err := json.Marshal(x.IndexHeader)
	if err != nil {
		return record.Write{}, err
	}
	whole := *x
	whole.IndexHeader = IndexHeader{} // already in the attributes
	body, err := json.Marshal(whole)
	return record.Write{Key: IndexKey(home), Version: version, Attributes: heed, Body: body, Postings: []record.Posting{record.Due(due)}}, err
}

// PrepareBlockWrite adjusts the write of a new block so that the index cannot miss it. indexed is the current index record. The
// result may include an update to that record.
func PrepareBlockWrite(block record.Write, indexed record.Record) (writes []record.Write, err error) {
	heed, err := DecodeIndexHeader(indexed)
	if err != nil {
		return nil, err
	}
	writes = []record.Write{block}
	if last := blockTime(block); !last.After(time.Unix(heed.Closed, 0)) {
		// The block is late. Duplicate its search postings at a time just after Closed.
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
	log, _, _, _ := parseBlockRest(block.Key.Rest)
	if taken, any := heed.Taken[log]; !any || taken < block.Key.Rest {
		return writes, nil
	}
	// A truncated log reuses sequence numbers, so this key sorts before the cursor. Rewind the cursor. Indexing a block
	// twice is harmless.
	heed.Taken = maps.Clone(heed.Taken)
	heed.Taken[log] = strings.TrimRight(block.Key.Rest, "0123456789abcdef") // sorts just before this block
	attributes, err := json.Marshal(heed)
	return append(writes, record.Write{
		Key: indexed.Key, Version: indexed.Version + 1, Attributes: attributes, Body: indexed.Body,
		Postings: []record.Posting{record.Due(time.UnixMicro(indexed.Time).Add(time.Minute))},
	}), err
}

// Finder returns the shard's blocks that end in [from, to], including all committed writes. If there are more than
// limit, it returns a subset and false.
type Finder func(from, to time.Time, limit int) (blocks []FoundBlock, all bool, err error)

// Step performs one unit of indexing, merging or cleanup, and reports whether more work is ready. write stores run
// records, and must fail if another step has written. The caller stores the index record afterwards. sealed
// reports whether a volume now has blocks that end in [from, to]. damaged is the number of corrupt blocks skipped.
func (x *PeopleIndex) Step(
	v record.Reader, home record.Subject, now time.Time, sizes StepSizes,
	find Finder, sealed func(from, to int64) (bool, error), write func([]record.Write) error,
) (more bool, damaged int, err error) {
	x.upgradeState(now)
	if x.Chained && x.Closed-x.Through >= VolumeSpan { // only indexed blocks are sealed, so a few must not wait for more
		sizes.MinBlocks = 1
	}
	if removed, err := x.remove(v, home, write); removed > 0 || err != nil {
		return true, 0, err
	}
	if err := x.expire(v, home, find, sealed); err != nil {
		return false, 0, err
	}
	if x.Merge == nil && len(x.Runs) >= sizes.Runs {
		x.Merge = x.nextMerge(sizes.Merge)
	}
	if x.Merge == nil { // index first, because unindexed blocks slow queries more than extra runs do
		if more, damaged, err := x.indexNextBlocks(v, home, now, sizes, find, write); more || err != nil {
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

// upgradeState converts state left by an earlier release, which indexes in key order and learns Through only at the end. An
// unfinished initial build is restarted. Taken stays valid, because such a node may lead the shard again.
func (x *PeopleIndex) upgradeState(now time.Time) {
	if x.Check != nil { // rewind past the last batch, which was not yet confirmed as complete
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

// remove deletes the records of runs that were merged, have expired, or were left by an interrupted step.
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
				next = run + "0" // skip the run, because '0' sorts after '/'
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

// expire drops the oldest run whose blocks have all expired. A legal hold may keep a run for years, so it passes over
// those whose last blocks are gone, and over a few others.
func (x *PeopleIndex) expire(
	v record.Reader, home record.Subject, find Finder, sealed func(from, to int64) (bool, error),
) error {
	if x.Merge != nil {
		return nil
	}
	patience := wholeRunsPassed
	for _, run := range slices.SortedFunc(slices.Values(x.Runs), func(a, b Run) int { return int(a.Last - b.Last) }) {
		_, there, err := v.Get(record.Key{Subject: home, Table: record.AuditBlocks, Rest: run.Newest})
		if err != nil || there {
			return err
		}
		// Checking the newest block is not enough, because the retention may have been shortened.
		left, all, err := find(time.Unix(run.First, 0), time.Unix(run.Last, 0), 1)
		if err != nil || !all || len(left) > 0 {
			return err
		}
		kept, err := sealed(run.First, run.Last) // after the search, because blocks may be sealed meanwhile
		if err != nil {
			return err
		}
		if !kept {
			x.Runs = slices.DeleteFunc(x.Runs, func(r Run) bool { return r.Number == run.Number })
			return nil
		}
		whole, err := sealed(run.Last, run.Last)
		if err != nil || whole && patience == 0 {
			return err
		}
		if whole {
			patience--
		}
	}
	return nil
}

// indexNextBlocks indexes the oldest unindexed blocks, and reports whether there were enough to do so.
func (x *PeopleIndex) indexNextBlocks(v record.Reader, home record.Subject, now time.Time, sizes StepSizes, find Finder, write func([]record.Write) error) (taken bool, damaged int, err error) {
	// Start with the previous step's time span, and widen it until it has enough blocks.
	var blocks []FoundBlock
	var through int64
	for to, span := int64(0), x.Span; err == nil && through == to && to < x.Closed && len(blocks) < sizes.MinBlocks; span *= spanRise {
		to = x.Closed
		if span > 0 {
			to = min(to, x.Through+span)
		}
		blocks, through, err = OldestBlocks(find, x.Through+1, to, sizes.Blocks)
	}
	if err != nil {
		return false, 0, err
	}
	if through == x.Closed && len(blocks) < sizes.MinBlocks {
		x.Filling = x.Through == 0
		x.Closed = max(now.Unix(), x.Closed)
		return false, 0, nil
	}
	next, cut := runMaker{index: x, home: home, write: write}, false
	for i, b := range blocks {
		// A step can end only between two seconds. Late blocks sort first, by their own time, and cannot end it.
		if len(next.places) >= sizes.Places {
			if b.Time > x.Through && b.Time > blocks[i-1].Time {
				through, cut = b.Time-1, true
				break
			}
			if err := next.finish(); err != nil {
				return false, damaged, err
			}
		}
		// Other homes in the shard have their own indexes. Their blocks still advance Through, because this home's
		// queries would otherwise have to pass over ever more of their postings.
		if b.Key.Subject != home {
			continue
		}
		rec, found, err := v.Get(b.Key)
		if err != nil {
			return false, damaged, err
		}
		if !found { // expired, or so late that it also has later postings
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
	x.Span = through - x.Through
	if len(blocks) < sizes.Blocks/2 && !cut {
		x.Span *= spanRise
	}
	x.Through = through
	if through == x.Closed {
		x.Filling = false
		x.Closed = max(now.Unix(), x.Closed)
	}
	return true, damaged, nil
}

// OldestBlocks narrows [from, to] until it has at most limit blocks or is a single second. It returns the blocks in
// time order, and the new end of the range.
func OldestBlocks(find Finder, from, to int64, limit int) (blocks []FoundBlock, through int64, err error) {
	for from <= to {
		blocks, all, err := find(time.Unix(from, 0), time.Unix(to, 0), limit)
		if err != nil || all {
			return blocks, to, err
		}
		if from == to {
			limit *= 2
			continue
		}
		// A truncated result usually holds the oldest blocks, so its last time is a good new bound.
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
	places []IndexEntry
}

func (m *runMaker) add(b *Block, rest string) {
	some, first, last := b.IndexEntries(rest)
	if len(some) == 0 {
		return
	}
	if len(m.places) == 0 {
		m.run = Run{First: first}
	}
	m.places = append(m.places, some...)
	m.run.First = min(m.run.First, first)
	if last >= m.run.Last {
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
	sortIndexEntries(places)
	out := pieceWriter{home: m.home, write: m.write}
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

// pieceWriter writes the pieces of a run in batches.
type pieceWriter struct {
	home    record.Subject
	write   func([]record.Write) error
	waiting []record.Write
	bytes   int
}

func (w *pieceWriter) add(run uint64, piece uint32, places []IndexEntry) error {
	for i, body := range encodePiece(places) {
		if w.bytes+len(body) > writeBytes {
			if err := w.flush(); err != nil {
				return err
			}
		}
		w.waiting = append(w.waiting, record.Write{Key: pieceKey(w.home, run, piece, i), Version: 1, Body: body})
		w.bytes += len(body)
	}
	return nil
}

func (w *pieceWriter) flush() error {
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
				m.Of = append(m.Of, r.Number)
				if r.Last >= into.Last {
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

// merge writes the next pieces of the merge in progress. The output has at least as many pieces as any input, so each
// output piece needs only one piece of each input.
func (x *PeopleIndex) merge(v record.Reader, home record.Subject, sizes StepSizes, write func([]record.Write) error) error {
	m := x.Merge
	var from []*pieceReader
	for _, r := range x.Runs {
		if slices.Contains(m.Of, r.Number) {
			from = append(from, &pieceReader{run: r})
		}
	}
	out := pieceWriter{home: home, write: write}
	pieces := uint32(1) << m.Into.Bits
	for merged := 0; m.Piece < pieces && merged < sizes.Places; m.Piece++ {
		var places []IndexEntry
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
