package audit

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/klauspost/compress/flate"

	"vertebra/storage/record"
)

// Block is a batch of one node's audit entries for the patients of one shard. Log, After and Part identify it, which
// makes writing it idempotent.
type Block struct {
	Log string
	// The block covers the log's sequence numbers in (After, Through].
	After, Through uint64
	// Part distinguishes a shard's blocks for the same range, starting at 0.
	Part  int
	Lines []Line
}

const (
	// blockBytes bounds the entries of a block, before they are compressed.
	blockBytes = 512 << 10
	// smallBlockBytes is the size up to which a block is compressed without a flate.Writer, which costs more to allocate
	// than to use. The more nodes and shards a cluster has, the smaller and more numerous are its blocks.
	smallBlockBytes = 32 << 10
	// blockVersion is the current encoding. Version 1 did not use prefix compression.
	blockVersion = 2
	// maxBlockBytes limits the decompressed size of a block.
	maxBlockBytes = 4 << 20
	// maxDisorder is how much older an entry may be than one before it in its block. It is below the hour that a
	// patient's query allows for clock skew.
	maxDisorder = 30 * time.Minute
)

// Blocks divides the accesses of one shard into blocks, none of which spans more than blockSpan.
func Blocks(log string, after, through uint64, lines []Line) []Block {
	var blocks []Block
	for len(lines) > 0 {
		n := blockLength(lines)
		blocks = append(blocks, Block{Log: log, After: after, Through: through, Part: len(blocks), Lines: lines[:n]})
		lines = lines[n:]
	}
	return blocks
}

// blockLength returns how many of the lines go into the next block, at least one. Queries find a block by the time of
// its newest entry, so a block also ends where the clock was set back. Otherwise the entries after that point would be
// filed in the future.
func blockLength(lines []Line) int {
	size, oldest, newest := 0, lines[0].Time, lines[0].Time
	for n, line := range lines {
		oldest, newest = min(oldest, line.Time), max(newest, line.Time)
		if size >= blockBytes || newest-oldest >= blockSpan.Microseconds() || newest-line.Time > maxDisorder.Microseconds() {
			return n
		}
		size += len(line.entry)
	}
	return len(lines)
}

// End returns the time of the block's newest entry.
func (b *Block) End() time.Time {
	last := int64(0)
	for _, l := range b.Lines {
		last = max(last, l.Time)
	}
	return time.UnixMicro(last)
}

// encode returns the record body: the version, the log's name, the range, and the compressed entries.
func (b *Block) encode() ([]byte, error) {
	var plain []byte
	before := Line{Number: b.After}
	for _, l := range b.Lines {
		plain, before = appendDelta(plain, l, before), l
	}
	out := bytes.NewBuffer(appendText([]byte{blockVersion}, b.Log))
	out.Write(binary.AppendUvarint(binary.AppendUvarint(nil, b.After), b.Through))
	if len(plain) <= smallBlockBytes {
		err := flate.StatelessDeflate(out, plain, true, nil)
		return out.Bytes(), err
	}
	w, err := flate.NewWriter(out, flate.BestSpeed)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	_, err = w.Write(plain)
	if err == nil {
		err = w.Close()
	}
	return out.Bytes(), err
}

// DecodeBlock reads the body of a block's record.
func DecodeBlock(body []byte) (b Block, err error) {
	c := record.Decoder{Rest: body}
	version := c.Byte()
	b.Log, b.After, b.Through = string(c.Bytes()), c.Uvarint(), c.Uvarint()
	if version < 1 || version > blockVersion || c.Bad {
		return Block{}, ErrCorrupt
	}
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(c.Rest)), maxBlockBytes))
	if err != nil {
		return Block{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	decode := decodeDelta
	if version == 1 {
		decode = func(c *record.Decoder, _ Line) Line { return decodeLine(c, b.After) }
	}
	return decodeLines(b, plain, Line{Number: b.After}, decode)
}

// decodeLines returns b with the lines in plain, of which the first follows before.
func decodeLines(b Block, plain []byte, before Line, decode func(*record.Decoder, Line) Line) (Block, error) {
	c, size := record.Decoder{Rest: plain}, 0
	for len(c.Rest) > 0 && size <= maxBlockBytes { // prefix compression can also expand greatly
		before = decode(&c, before)
		b.Lines = append(b.Lines, before)
		size += len(before.entry)
	}
	if c.Bad || size > maxBlockBytes {
		return Block{}, ErrCorrupt
	}
	return b, nil
}

// Without returns b without the lines that another block of its log has too. It does not change b's lines.
func (b Block) Without(other Block) Block {
	if other.Log != b.Log {
		return b
	}
	byNumber := make(map[uint64]Line, len(other.Lines))
	for _, l := range other.Lines {
		byNumber[l.Number] = l
	}
	b.Lines = slices.DeleteFunc(slices.Clone(b.Lines), func(l Line) bool {
		kept, found := byNumber[l.Number]
		return found && kept.Time == l.Time && bytes.Equal(kept.entry, l.entry)
	})
	return b
}

// Query selects audit entries by time, and optionally by patient or user.
type Query struct {
	Person record.Subject
	User   string
	// From and To are inclusive time bounds. A zero value means no bound.
	From, To time.Time
	// Paged asks Archive.Newest for all of the patient's own accesses, and lets its caller end the page.
	Paged bool
}

// Filter returns the entries of b that match q.
func (q *Query) Filter(b *Block) (matches []Record, err error) {
	for _, l := range b.Lines {
		r, ok, err := q.Match(b.Log, l)
		if err != nil {
			return nil, err
		}
		if ok {
			matches = append(matches, r)
		}
	}
	return matches, nil
}

// Match decodes a line of a log if it matches q. If q names a patient, other patients are removed from the entry.
func (q *Query) Match(log string, l Line) (r Record, ok bool, err error) {
	at := time.UnixMicro(l.Time)
	tooEarly, tooLate := !q.From.IsZero() && at.Before(q.From), !q.To.IsZero() && at.After(q.To)
	if tooEarly || tooLate || !bytes.Contains(l.entry, []byte(q.Person)) {
		return Record{}, false, nil
	}
	if r, err = l.Record(log); err != nil {
		return Record{}, false, err
	}
	otherPerson, otherUser := q.Person != "" && !slices.Contains(r.Subjects, q.Person), q.User != "" && r.UserName() != q.User
	if otherPerson || otherUser {
		return Record{}, false, nil
	}
	if q.Person != "" {
		r.Subjects = []record.Subject{q.Person}
	}
	return r, true, nil
}
