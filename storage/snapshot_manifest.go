package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"vertebra/storage/record"
)

// manifestFormat is the first byte of an encoded manifest.
const manifestFormat = 1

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
}

// PartInfo describes the expected contents of a snapshot part. The checksum covers keys and values rather than the
// file, because releases may compress the same contents differently. The file's blocks have their own checksums.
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
	at := make(map[string]int, len(other.Parts))
	for n := range other.Parts {
		at[string(other.Parts[n].low)] = n
	}
	alike := map[int]int{}
	for n := range m.Parts {
		if was, ok := at[string(m.Parts[n].low)]; ok && m.Shard == other.Shard && m.Parts[n].equal(&other.Parts[was]) {
			alike[n] = was
		}
	}
	return alike
}

// Bytes returns the snapshot's uncompressed size.
func (m *Manifest) Bytes() (n uint64) {
	for i := range m.Parts {
		n += m.Parts[i].Bytes
	}
	return n
}

// AppendBinary appends the manifest's encoding to b.
func (m *Manifest) AppendBinary(b []byte) []byte {
	b = append(b, manifestFormat)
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
// not exactly cover the shard.
func DecodeManifest(b []byte) (Manifest, error) {
	r := valueReader{record.Decoder{Rest: b}}
	if r.Byte() != manifestFormat {
		r.Fail()
	}
	m := Manifest{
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
// the receiver.
func (m *Manifest) check() error {
	if m.Low > m.High || m.High > record.ControlSlot || m.Index == 0 || m.Floor > m.Index {
		return fmt.Errorf("%w: manifest", ErrCorrupt)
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
