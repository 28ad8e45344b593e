package consensus

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/minio/minlz"
)

// An entry's data is sent and stored in this format:
//
//	format byte | flags byte | uvarint hash count | hashes, 8 bytes each, little-endian
//	| uvarint payload count | for each: uvarint length, bytes
//
// The footprint comes first, so that it can be read without decoding the payloads.
const (
	entryFormat = 1
	// flagWhole marks an entry that may affect anything in the group.
	flagWhole = 1
	// flagCompressed marks an entry in which everything after the hashes is a MinLZ block.
	flagCompressed = 2
	// maxPayloads limits the decoder's allocation. Limits.BatchPayloads limits actual entries.
	maxPayloads = 1 << 14
	// maxFootprint is the most hashes that a proposal can list. One with more is treated as affecting the whole group,
	// which only delays readers.
	maxFootprint = 256
)

// Footprint identifies the data that an entry may modify: a list of subject hashes, or the whole group. A marker's
// footprint is empty. Different subjects may share a hash.
type Footprint struct {
	Whole  bool
	Hashes []uint64
}

// Proposal is a payload to replicate, with hashes of the data that it modifies. An empty Footprint, or one with more
// than 256 hashes, means the whole group. Neither slice is copied, so do not modify them until Propose has returned nil
// or an error other than [ErrOutcomeUnknown].
type Proposal struct {
	Footprint []uint64
	Payload   []byte
	// Measure asks for Applied.Stages.
	Measure bool

	arrivedAt time.Time // arrival time, if Measure is set
}

// whole reports whether the proposal is treated as affecting the whole group.
func (p Proposal) whole() bool { return len(p.Footprint) == 0 || len(p.Footprint) > maxFootprint }

// size bounds the bytes that the proposal adds to an entry.
func (p Proposal) size() int {
	n := binary.MaxVarintLen32 + len(p.Payload)
	if !p.whole() {
		n += 8 * len(p.Footprint)
	}
	return n
}

// entryHeaderSize is an upper bound on an entry's size, excluding its proposals.
const entryHeaderSize = 2 + 2*binary.MaxVarintLen32

// appendEntry encodes proposals as one entry. With no proposals, the entry is a marker.
func appendEntry(dst []byte, proposals []Proposal) []byte {
	hashes, flags := 0, byte(0)
	for _, p := range proposals {
		if p.whole() {
			flags |= flagWhole
		} else {
			hashes += len(p.Footprint)
		}
	}
	dst = append(dst, entryFormat, flags)
	dst = binary.AppendUvarint(dst, uint64(hashes))
	for _, p := range proposals {
		if p.whole() {
			continue
		}
		for _, h := range p.Footprint {
			dst = binary.LittleEndian.AppendUint64(dst, h)
		}
	}
	dst = binary.AppendUvarint(dst, uint64(len(proposals)))
	for _, p := range proposals {
		dst = binary.AppendUvarint(dst, uint64(len(p.Payload)))
		dst = append(dst, p.Payload...)
	}
	return dst
}

// worthCompressing is the minimum size of an entry to compress. Smaller ones have little redundancy.
const worthCompressing = 2 << 10

// compressed returns the entry with its payloads compressed, or unchanged if that would save less than a quarter.
//
// Payloads in one entry are very similar: 100 patient updates shrink by more than half for about 2 µs each, whereas a
// single one barely shrinks. Compressing here reduces network traffic, syncs and caching on every replica, all of which
// happen before the database's own compression.
func compressed(data []byte) []byte {
	if len(data) < worthCompressing {
		return data
	}
	_, _, payloads, err := splitEntry(data)
	if err != nil {
		return data
	}
	block, err := minlz.Encode(nil, payloads, minlz.LevelFastest)
	if err != nil || len(block) > len(payloads)/4*3 { // an entry may be too large for a block
		return data
	}
	out := make([]byte, 0, len(data)-len(payloads)+len(block))
	out = append(out, data[:len(data)-len(payloads)]...)
	out[1] |= flagCompressed
	return append(out, block...)
}

// entryFootprint returns an entry's footprint without decoding its payloads. It returns [ErrCorrupt] for malformed
// data.
func entryFootprint(data []byte) (Footprint, error) {
	flags, hashes, _, err := splitEntry(data)
	if err != nil {
		return Footprint{}, err
	}
	f := Footprint{Whole: flags&flagWhole != 0}
	if len(hashes) > 0 {
		f.Hashes = make([]uint64, 0, len(hashes)/8)
	}
	for ; len(hashes) > 0; hashes = hashes[8:] {
		f.Hashes = append(f.Hashes, binary.LittleEndian.Uint64(hashes))
	}
	return f, nil
}

// EntryPayloads appends an entry's payloads to dst. They may alias data or share one buffer. It returns [ErrCorrupt]
// for malformed data.
func EntryPayloads(dst [][]byte, data []byte) ([][]byte, error) {
	flags, _, rest, err := splitEntry(data)
	if err != nil {
		return nil, err
	}
	if flags&flagCompressed != 0 {
		if size, err := minlz.DecodedLen(rest); err != nil || size > minlz.MaxBlockSize {
			return nil, fmt.Errorf("%w: no compressed payloads", ErrCorrupt)
		}
		if rest, err = minlz.Decode(nil, rest); err != nil {
			return nil, fmt.Errorf("%w: compressed payloads: %w", ErrCorrupt, err)
		}
	}
	count, rest, err := takeCount(rest, 1)
	if err != nil {
		return nil, err
	}
	if count > maxPayloads {
		return nil, fmt.Errorf("%w: %d payloads", ErrCorrupt, count)
	}
	for range count {
		var n int
		if n, rest, err = takeCount(rest, 1); err != nil {
			return nil, err
		}
		dst = append(dst, rest[:n:n])
		rest = rest[n:]
	}
	if len(rest) != 0 {
		return nil, fmt.Errorf("%w: %d bytes too many", ErrCorrupt, len(rest))
	}
	return dst, nil
}

// splitEntry decodes an entry's header.
func splitEntry(data []byte) (flags byte, hashes, rest []byte, err error) {
	if len(data) < 2 || data[0] != entryFormat || data[1]&^(flagWhole|flagCompressed) != 0 {
		// After a downgrade, the operator must not mistake this for corruption and erase the disk.
		return 0, nil, nil, fmt.Errorf("%w: unknown format: a newer build may have written it", ErrCorrupt)
	}
	count, rest, err := takeCount(data[2:], 8)
	if err != nil {
		return 0, nil, nil, err
	}
	return data[1], rest[:8*count], rest[8*count:], nil
}

// takeCount reads an element count, and checks that the remaining data can hold that many elements of the given size.
func takeCount(data []byte, size int) (int, []byte, error) {
	n, width := binary.Uvarint(data)
	if width <= 0 {
		return 0, nil, fmt.Errorf("%w: bad count", ErrCorrupt)
	}
	rest := data[width:]
	if n > uint64(len(rest)/size) {
		return 0, nil, fmt.Errorf("%w: cut short", ErrCorrupt)
	}
	return int(n), rest, nil
}
