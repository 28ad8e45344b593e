package submissions

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/flate"
)

// errCorruptGzip means that a gzip file is truncated or corrupt. A retry would not help.
var errCorruptGzip = errors.New("submissions: damaged gzip")

const (
	// checkpointBytes is the decompressed distance between checkpoints, and roughly the work that resuming repeats.
	checkpointBytes = 256 << 10
	// maxStretch limits the bytes read and produced without a checkpoint, which is possible only at the end of a
	// deflate block. Each block counts as blockCost extra bytes, because its end copies the window.
	maxStretch, blockCost = 256 << 20, 1 << 10
)

// checkpoint is a position from which decompression can resume. The zero value is the start.
type checkpoint struct {
	// In and Out are the compressed and decompressed offsets.
	In  int64 `json:"in,omitempty"`
	Out int64 `json:"out,omitempty"`
	// Inside means that the position is within a gzip member, whose running totals are CRC and Size.
	Inside bool   `json:"inside,omitempty"`
	Bit    uint8  `json:"bit,omitempty"`
	Window []byte `json:"window,omitempty"`
	CRC    uint32 `json:"crc,omitempty"`
	Size   uint32 `json:"size,omitempty"`
}

// stream reads a file through any number of gzip layers.
type stream interface {
	io.Reader
	// checkpoints returns what openStream needs to resume at an offset already read. Offsets must not decrease between
	// calls.
	checkpoints(offset int64) []checkpoint
}

// openStream opens a file at a decompressed offset. from has a checkpoint for each layer, innermost first.
func openStream(stored func(offset int64) io.Reader, from []checkpoint, offset int64) (stream, error) {
	if len(from) == 0 {
		return plain{stored(offset)}, nil
	}
	at := from[0]
	below, err := openStream(stored, from[1:], at.In)
	if err != nil {
		return nil, err
	}
	g := &gunzip{packed: compressedReader{stream: below, offset: at.In}, out: at.Out, crc: at.CRC, size: at.Size, taken: []checkpoint{at}}
	g.in = bufio.NewReader(&g.packed)
	if at.Inside {
		g.inflate(at)
	}
	if _, err = io.CopyN(io.Discard, g, offset-at.Out); err == io.EOF {
		err = errCorruptGzip
	}
	return g, err
}

type plain struct{ io.Reader }

func (plain) checkpoints(int64) []checkpoint { return nil }

// compressedReader counts the compressed input, and records I/O errors to distinguish them from corruption.
type compressedReader struct {
	stream
	offset int64
	// stretch is the work since the last checkpoint.
	stretch int64
	err     error
}

// Read implements io.Reader.
func (p *compressedReader) Read(b []byte) (int, error) {
	if p.stretch > maxStretch {
		return 0, errCorruptGzip
	}
	n, err := p.stream.Read(b)
	p.offset, p.stretch = p.offset+int64(n), p.stretch+int64(n)
	if err != nil && err != io.EOF {
		p.err = err
	}
	return n, err
}

// gunzip decompresses a multi-member gzip stream. Unlike gzip.Reader, it can resume from a checkpoint.
type gunzip struct {
	packed compressedReader
	in     *bufio.Reader
	header gzip.Reader
	// member is nil between two members. out is the offset of its next byte.
	member    io.Reader
	out       int64
	crc, size uint32
	// taken holds the checkpoints in order. pending still lacks its CRC, because a block ends before its last bytes are
	// read.
	taken   []checkpoint
	pending *checkpoint
	err     error
}

// Read implements io.Reader.
func (g *gunzip) Read(b []byte) (n int, err error) {
	for n == 0 && g.err == nil && len(b) > 0 {
		if g.member == nil {
			g.err = g.beginMember()
			continue
		}
		n, g.err = g.member.Read(b)
		g.sum(b[:n])
		if g.err == io.EOF {
			g.err = g.endMember()
		}
	}
	switch {
	case g.err == nil:
		return n, nil
	case g.packed.err != nil:
		return n, g.packed.err
	case g.err == io.EOF:
		return n, io.EOF
	}
	return n, errCorruptGzip
}

func (g *gunzip) position() int64 { return g.packed.offset - int64(g.in.Buffered()) }

func (g *gunzip) isDue(out int64) bool {
	return g.pending == nil && out-g.taken[len(g.taken)-1].Out >= checkpointBytes
}

// beginMember starts the next member, or returns io.EOF.
func (g *gunzip) beginMember() error {
	if _, err := g.in.Peek(1); err != nil {
		return err
	}
	if g.isDue(g.out) {
		g.taken, g.packed.stretch = append(g.taken, checkpoint{In: g.position(), Out: g.out}), 0
	}
	if g.header.Reset(g.in) != nil { // it reads the header and no further
		return errCorruptGzip
	}
	g.crc, g.size = 0, 0
	g.packed.stretch += 16 * blockCost
	g.inflate(checkpoint{In: g.position(), Out: g.out})
	return nil
}

func (g *gunzip) inflate(at checkpoint) {
	from := flate.InflateCheckpoint{CompressedOffset: at.In, UncompressedOffset: at.Out, BitOffset: at.Bit, Window: at.Window}
	// flate counts a byte twice if it read it ahead of a stored block. Nothing is buffered at the end of such a block,
	// so the excess can be measured there.
	var excess int64
	g.member = flate.NewReaderOpts(g.in, flate.WithResumeFrom(from), flate.WithEobCallback(func(end flate.InflateCheckpoint) {
		excess = max(excess, end.CompressedOffset-g.position())
		g.packed.stretch += blockCost
		if !end.Final && g.isDue(end.UncompressedOffset) {
			g.pending = &checkpoint{In: end.CompressedOffset - excess, Out: end.UncompressedOffset, Inside: true, Bit: end.BitOffset, Window: bytes.Clone(end.Window)}
		}
	}))
}

// sum adds decompressed bytes to the checksum, and completes a pending checkpoint.
func (g *gunzip) sum(b []byte) {
	if p := g.pending; p != nil && p.Out <= g.out+int64(len(b)) {
		before := b[:p.Out-g.out]
		p.CRC, p.Size = crc32.Update(g.crc, crc32.IEEETable, before), g.size+uint32(len(before))
		g.taken, g.pending, g.packed.stretch = append(g.taken, *p), nil, 0
	}
	g.crc, g.size = crc32.Update(g.crc, crc32.IEEETable, b), g.size+uint32(len(b))
	g.out, g.packed.stretch = g.out+int64(len(b)), g.packed.stretch+int64(len(b))
}

func (g *gunzip) endMember() error {
	var trailer [8]byte
	_, err := io.ReadFull(g.in, trailer[:])
	if err != nil || binary.LittleEndian.Uint32(trailer[:]) != g.crc || binary.LittleEndian.Uint32(trailer[4:]) != g.size {
		return errCorruptGzip
	}
	g.member = nil
	return nil
}

func (g *gunzip) checkpoints(offset int64) []checkpoint {
	for len(g.taken) > 1 && g.taken[1].Out <= offset {
		g.taken = g.taken[1:]
	}
	return append([]checkpoint{g.taken[0]}, g.packed.checkpoints(g.taken[0].In)...)
}
