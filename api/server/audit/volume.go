package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/klauspost/compress/flate"

	"vertebra/storage/record"
)

// A volume holds blocks of one home that end within one hour of the clock. It consists of pages, which are compressed
// separately so that a query decodes few entries, and a manifest, which stays in the store when the pages move.

const (
	// VolumeSpan is the length of the aligned period in which all blocks of a volume end, in seconds.
	VolumeSpan = 3600
	// volumeBytes and volumeBlocks keep the mutation that replaces blocks by their volume below its size limit.
	volumeBytes, volumeBlocks = 512 << 10, 1024
	// pageBytes is the size at which a page ends. It is the window of the compressor.
	pageBytes = 32 << 10
	// maxSealedBlock exceeds the size of any block that a node writes.
	maxSealedBlock = blockBytes + 128<<10
	// maxDamagedBytes limits how much of an undecodable block is kept as evidence.
	maxDamagedBytes = 64 << 10
	manifestVersion = 1
	// PartStride exceeds the number of blocks that a round can write to one home. A block whose key is taken by a
	// different one adds it to its Part.
	PartStride = 1 << 12
)

// Origin says what was known about a block when it was sealed. The numbers are stored.
type Origin byte

// The origins of a block.
const (
	// OriginSigned means that the block was as its node signed it.
	OriginSigned Origin = 0
	// OriginUnsigned means that an earlier release wrote the block.
	OriginUnsigned Origin = 1
	// OriginForged means that the block had been changed or inserted.
	OriginForged Origin = 2
	// originDamaged means that the block could not be decoded. It counts as forged.
	originDamaged Origin = 3
)

// Manifest lists the pages of a volume, in order of time.
type Manifest []Page

// Page describes a page of a volume.
type Page struct {
	Hash Hash
	// First and Last bound the end times of the page's blocks, in Unix seconds.
	First, Last int64
	// Bytes is the size before compression.
	Bytes int
	// blocks holds the blocks' fingerprints, and users the marks of their users.
	blocks, users []byte
}

// Fingerprint identifies a block in a manifest.
type Fingerprint [8]byte

// FingerprintOf returns the fingerprint of the block with a Key.Rest and an end time. The time distinguishes the blocks
// of a log that has reused its sequence numbers, so the fingerprint is the same whichever Part such a block received.
func FingerprintOf(rest string, at int64) Fingerprint {
	if log, after, part, ok := parseBlockRest(rest); ok {
		rest = blockRest(log, after, part%PartStride)
	}
	sum := sha256.Sum256(binary.AppendVarint([]byte(rest), at))
	return Fingerprint(sum[:len(Fingerprint{})])
}

// HasBlock reports whether the page has a block.
func (p *Page) HasBlock(f Fingerprint) bool { return hasElement(p.blocks, f[:]) }

// MayHaveUser reports whether the page may have an entry with the given Entry.UserName.
func (p *Page) MayHaveUser(name string) bool {
	return hasElement(p.users, binary.BigEndian.AppendUint32(nil, mark([]byte(name))))
}

// hasElement searches a concatenation of elements of one length.
func hasElement(list, element []byte) bool {
	for each := range slices.Chunk(list, len(element)) {
		if bytes.Equal(each, element) {
			return true
		}
	}
	return false
}

func (m Manifest) encode() []byte {
	b := []byte{manifestVersion}
	for _, p := range m {
		b = binary.AppendVarint(binary.AppendVarint(append(b, p.Hash[:]...), p.First), p.Last)
		b = record.AppendBytes(record.AppendBytes(binary.AppendUvarint(b, uint64(p.Bytes)), p.blocks), p.users)
	}
	return b
}

// DecodeManifest decodes a manifest, which has at least one page. The result aliases body.
func DecodeManifest(body []byte) (m Manifest, err error) {
	c := record.Decoder{Rest: body}
	version := c.Byte()
	for len(c.Rest) > 0 {
		var p Page
		copy(p.Hash[:], c.Take(sha256.Size))
		p.First, p.Last, p.Bytes = c.Varint(), c.Varint(), int(min(c.Uvarint(), maxBlockBytes))
		p.blocks, p.users = c.Bytes(), c.Bytes()
		m = append(m, p)
	}
	if version != manifestVersion || c.Bad || len(m) == 0 {
		return nil, ErrCorrupt
	}
	return m, nil
}

// SealedBlock is a block in a page.
type SealedBlock struct {
	// Rest is the Key.Rest that the block had, and Time its end in Unix seconds.
	Rest   string
	Time   int64
	origin Origin
	log    string
	lines  []byte
}

// Decode returns the block's log and lines. A block that was already unreadable when it was sealed remains so.
func (s *SealedBlock) Decode() (Block, error) {
	if s.origin == originDamaged {
		return Block{}, ErrCorrupt
	}
	return decodeLines(Block{Log: s.log}, s.lines, Line{Time: s.Time * 1e6}, decodeDelta)
}

// MayMatch reports false if no entry of the block is about the query's patient or by its user.
func (s *SealedBlock) MayMatch(q *Query) bool {
	if q.Person == "" && q.User == "" {
		return true
	}
	b, err := s.Decode()
	return err != nil || slices.ContainsFunc(b.Lines, func(l Line) bool {
		return bytes.Contains(l.entry, []byte(q.Person)) && bytes.Contains(l.entry, []byte(q.User))
	})
}

// Open checks the page's stored bytes against its hash, and returns its blocks.
func (p *Page) Open(data []byte) (blocks []SealedBlock, err error) {
	if sha256.Sum256(data) != p.Hash {
		return nil, ErrCorrupt
	}
	plain := make([]byte, p.Bytes)
	if _, err := io.ReadFull(flate.NewReader(bytes.NewReader(data)), plain); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	c := record.Decoder{Rest: plain}
	for at := int64(0); len(c.Rest) > 0; {
		at += c.Varint()
		blocks = append(blocks, SealedBlock{
			Time: at, origin: Origin(c.Byte()), log: string(c.Bytes()), Rest: string(c.Bytes()), lines: c.Bytes(),
		})
	}
	if c.Bad {
		return nil, ErrCorrupt
	}
	return blocks, nil
}

// Volume is a finished volume.
type Volume struct {
	// Link lacks its number, its predecessor and its time.
	Link     Link
	Manifest []byte
	Pages    [][]byte
}

// VolumeBuilder packs blocks into a volume. The zero value is empty.
type VolumeBuilder struct {
	link     Link
	manifest Manifest
	// plain holds each page before compression, and users the marks of its users.
	plain         [][]byte
	users         [][]uint32
	bytes, blocks int
}

// Add adds a block with the given record body, unless the volume is full or is for another hour. An empty volume
// accepts any block. Blocks must be added in order of time.
func (v *VolumeBuilder) Add(found FoundBlock, body []byte, origin Origin, expires time.Time) bool {
	block, err := DecodeBlock(body)
	var lines []byte
	before := Line{Time: found.Time * 1e6}
	for _, l := range block.Lines {
		lines, before = appendDelta(lines, l, before), l
	}
	if err != nil || len(lines) > maxSealedBlock {
		block, lines, origin = Block{}, body[:min(len(body), maxDamagedBytes)], originDamaged
	}
	if v.blocks == 0 {
		v.link = Link{Kind: LinkVolume, Earliest: found.Time, Expires: math.MinInt64}
	} else if v.blocks == volumeBlocks || v.bytes+len(lines) > volumeBytes ||
		found.Time/VolumeSpan != v.link.Latest/VolumeSpan {
		return false
	}
	n := len(v.plain) - 1
	if n < 0 || len(v.plain[n]) >= pageBytes {
		v.manifest, v.plain, v.users = append(v.manifest, Page{First: found.Time}), append(v.plain, nil), append(v.users, nil)
		n++
	}
	page, fingerprint := &v.manifest[n], FingerprintOf(found.Key.Rest, found.Time)
	b := append(binary.AppendVarint(v.plain[n], found.Time-page.Last), byte(origin))
	v.plain[n] = record.AppendBytes(record.AppendBytes(record.AppendBytes(b, block.Log), found.Key.Rest), lines)
	v.bytes, v.blocks = v.bytes+len(v.plain[n])-page.Bytes, v.blocks+1
	page.Last, page.Bytes, page.blocks = found.Time, len(v.plain[n]), append(page.blocks, fingerprint[:]...)
	for _, l := range block.Lines {
		v.users[n] = append(v.users[n], mark(l.names().user))
		v.link.Earliest = min(v.link.Earliest, l.Time/1e6)
	}
	v.link.Latest, v.link.Expires = found.Time, max(v.link.Expires, expires.Unix())
	v.link.Entries += uint64(len(block.Lines))
	switch origin {
	case OriginUnsigned:
		v.link.Unsigned += uint64(len(block.Lines))
	case OriginForged, originDamaged:
		v.link.Forged++
	}
	return true
}

// Finish returns the volume, which must not be empty.
func (v *VolumeBuilder) Finish() (Volume, error) {
	done := Volume{Link: v.link}
	w, err := flate.NewWriter(nil, flate.DefaultCompression)
	if err != nil {
		return done, fmt.Errorf("audit: %w", err)
	}
	for i, plain := range v.plain {
		var out bytes.Buffer
		w.Reset(&out)
		if _, err := w.Write(plain); err != nil {
			return done, fmt.Errorf("audit: %w", err)
		}
		if err := w.Close(); err != nil {
			return done, fmt.Errorf("audit: %w", err)
		}
		done.Pages = append(done.Pages, out.Bytes())
		page := &v.manifest[i]
		page.Hash = sha256.Sum256(out.Bytes())
		slices.Sort(v.users[i])
		for _, user := range slices.Compact(v.users[i]) {
			page.users = binary.BigEndian.AppendUint32(page.users, user)
		}
	}
	done.Manifest = v.manifest.encode()
	done.Link.Manifest = sha256.Sum256(done.Manifest)
	return done, nil
}
