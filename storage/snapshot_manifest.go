package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"vertebra/storage/record"
)

// The first byte of an encoded manifest. Releases before 0.10 know only the first.
const manifestFormat, layersFormat = 1, 2

// Manifest describes a snapshot and its parts. Part boundaries can identify patients, so a manifest must never be
// logged.
type Manifest struct {
	Shard ShardID
	Bounds
	// Index and Term identify the last applied entry. Time and Floor are the shard's values at that entry.
	Index, Term uint64
	Time        int64
	Floor       uint64
	Parts       []PartInfo
	// Layered is set if the parts are those of [Layers]. Their tables may still have the bytes of whatever was deleted
	// after the rewrite whose ID is Expunged; see [Store.Rewrite].
	Layered  bool
	Expunged uint64
}

// PartInfo describes the expected contents of a snapshot part. The checksum covers keys and values rather than the
// file, because releases may compress the same contents differently. The file's blocks have their own checksums.
//
// For layers, Keys is 0, Bytes estimates the size on disk, and Sum identifies the source's table.
type PartInfo struct {
	Keys  uint64
	Bytes uint64 // of keys and values
	Sum   uint64

	low, high []byte
}

func (p *PartInfo) span() span { return span{low: p.low, high: p.high} }

func (p *PartInfo) equal(q *PartInfo) bool {
	return p.Keys == q.Keys && p.Bytes == q.Bytes && p.Sum == q.Sum &&
		bytes.Equal(p.low, q.low) && bytes.Equal(p.high, q.high)
}

// partsIn maps the numbers of m's parts to those of identical parts in other. A part with the same bounds and contents
// is valid for both snapshots.
func (m *Manifest) partsIn(other *Manifest) map[int]int {
	if m.Shard != other.Shard || m.Layered != other.Layered {
		return nil
	}
	type identity struct {
		low string
		sum uint64
	}
	at := make(map[identity]int, len(other.Parts))
	for n, part := range other.Parts {
		at[identity{string(part.low), part.Sum}] = n
	}
	alike := map[int]int{}
	for n, part := range m.Parts {
		if was, ok := at[identity{string(part.low), part.Sum}]; ok && part.equal(&other.Parts[was]) {
			alike[n] = was
		}
	}
	return alike
}

// Bytes returns the size of the parts: on disk for layers, and otherwise uncompressed.
func (m *Manifest) Bytes() (n uint64) {
	for i := range m.Parts {
		n += m.Parts[i].Bytes
	}
	return n
}

// AppendBinary appends the manifest's encoding to b.
func (m *Manifest) AppendBinary(b []byte) []byte {
	if m.Layered {
		b = binary.AppendUvarint(append(b, layersFormat), m.Expunged)
	} else {
		b = append(b, manifestFormat)
	}
	for _, v := range []uint64{
		uint64(m.Shard), uint64(m.Generation), uint64(m.Low), uint64(m.High),
		m.Index, m.Term, uint64(m.Time), m.Floor, uint64(len(m.Parts)),
	} {
		b = binary.AppendUvarint(b, v)
	}
	for i := range m.Parts {
		p := &m.Parts[i]
		b = binary.AppendUvarint(b, p.Keys)
		b = binary.AppendUvarint(b, p.Bytes)
		b = binary.BigEndian.AppendUint64(b, p.Sum)
		for _, key := range [][]byte{p.low, p.high} {
			b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
		}
	}
	return m.appendSplits(b)
}

// DecodeManifest is the inverse of [Manifest.AppendBinary]. It returns [ErrCorrupt] if b is malformed or the parts do
// not fit the shard.
func DecodeManifest(b []byte) (Manifest, error) {
	r := valueReader{record.Decoder{Rest: b}}
	var expunged uint64
	format := r.Byte() // an unknown one fails the comparison below
	if format == layersFormat {
		expunged = r.Uvarint()
	}
	m := Manifest{
		Layered: format == layersFormat, Expunged: expunged,
		Shard:  ShardID(r.Uvarint()),
		Bounds: Bounds{Generation: uint32(r.Uvarint()), Low: record.Slot(r.Uvarint()), High: record.Slot(r.Uvarint())},
		Index:  r.Uvarint(), Term: r.Uvarint(), Time: int64(r.Uvarint()), Floor: r.Uvarint(),
	}
	for n := r.Uvarint(); n > 0 && !r.Bad; n-- {
		p := PartInfo{Keys: r.Uvarint(), Bytes: r.Uvarint(), Sum: r.Uint64()}
		p.low, p.high = cloned(r.Bytes()), cloned(r.Bytes())
		m.Parts = append(m.Parts, p)
	}
	m.cutSplits(&r)
	if r.Bad || len(r.Rest) > 0 || !bytes.Equal(m.AppendBinary(nil), b) {
		return Manifest{}, fmt.Errorf("%w: manifest", ErrCorrupt)
	}
	return m, m.check()
}

// check verifies that the parts exactly cover the shard's replicated ranges, in order. A gap would leave stale data on
// the receiver. The parts of layers need only lie within those ranges.
func (m *Manifest) check() error {
	if m.Low > m.High || m.High > record.ControlSlot || m.Index == 0 || m.Floor > m.Index {
		return fmt.Errorf("%w: manifest", ErrCorrupt)
	}
	if m.Layered {
		return m.checkLayers()
	}
	parts := m.Parts
	for _, s := range replicatedSpans(m.Shard, &m.Bounds) {
		for at := s.low; !bytes.Equal(at, s.high); parts = parts[1:] {
			if len(parts) == 0 || !bytes.Equal(parts[0].low, at) || bytes.Compare(parts[0].high, at) <= 0 {
				return fmt.Errorf("%w: manifest with a gap", ErrCorrupt)
			}
			at = parts[0].high
		}
	}
	if len(parts) > 0 {
		return fmt.Errorf("%w: manifest with a part too many", ErrCorrupt)
	}
	return nil
}

func (m *Manifest) checkLayers() error {
	spans := layeredSpans(m.Shard, &m.Bounds)
	for i := range m.Parts {
		part := m.Parts[i].span()
		if part.isEmpty() || !slices.ContainsFunc(spans, func(s span) bool { return s.contains(part) }) {
			return fmt.Errorf("%w: manifest with a part outside the shard", ErrCorrupt)
		}
	}
	return nil
}

// partSum accumulates a part's key count, size and checksum.
type partSum struct {
	checksum
	keys, bytes uint64
}

func newPartSum() *partSum {
	p := &partSum{}
	p.Reset()
	return p
}

func (p *partSum) add(kv pair) {
	p.checksum.add(kv)
	p.keys++
	p.bytes += uint64(len(kv.key) + len(kv.value))
}

func (p *partSum) part(low, high []byte) PartInfo {
	return PartInfo{Keys: p.keys, Bytes: p.bytes, Sum: p.Sum64(), low: low, high: high}
}
