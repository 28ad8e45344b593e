package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"vertebra/storage/record"
)

const (
	// builtIndex is the applied index of a snapshot that a Layout builds. It exceeds the index of every version.
	builtIndex = 1 << 32
	// densePostingFields is the number of low posting fields that may get a range of their own. They hold the postings
	// of patients.
	densePostingFields = 16
)

// Layout builds the snapshots of new shards without a store. It divides their keys into numbered ranges:
//
//  1. A [KeyEncoder] turns each record version into keys, and names the range of each key.
//  2. The caller sorts each range, and [Layout.WriteRange] cuts it into snapshot parts.
//  3. [Layout.Manifests] describes the parts.
//
// The result is a state from which all garbage has been collected. A Layout is immutable.
type Layout struct {
	shards []Bounds // by shard ID
	// ranges is ordered by shard, and then by key.
	ranges []keyRange
	// slotRanges maps a slot to the range of its records, and fieldRanges a shard's posting fields to theirs.
	slotRanges  [record.ControlSlot + 1]int
	fieldRanges [][densePostingFields]int
	tables      tableOptions
	partBytes   int64 // smaller in tests
}

type keyRange struct {
	shard ShardID
	span
}

// NewLayout returns the layout of shards that together have every slot. A shard's ID is its position. The records are
// divided into about the given number of ranges.
func NewLayout(shards []Bounds, ranges int) *Layout {
	l := &Layout{
		shards:      shards,
		fieldRanges: make([][densePostingFields]int, len(shards)),
		tables:      withDefaults(stateOptions(Options{}, nil)),
		partBytes:   partBytes,
	}
	for i, b := range shards {
		id, slots := ShardID(i), int(b.High-b.Low)+1
		pieces := max(1, ranges*slots/record.Slots)
		for _, s := range replicatedSpans(id, &b) {
			l.ranges = append(l.ranges, keyRange{id, s})
			switch s.low[0] {
			case spaceRecord:
				l.divideLast(l.slotRanges[b.Low:b.High+1], pieces, func(n int) []byte {
					return appendSlot(nil, b.Low+record.Slot(n))
				})
			case spacePosting:
				l.divideLast(l.fieldRanges[id][:], pieces, func(n int) []byte { return appendField(nil, id, uint16(n)) })
			}
		}
	}
	return l
}

// divideLast divides the last range, which consists of len(rangeOf) units, and stores the range of each unit.
func (l *Layout) divideLast(rangeOf []int, pieces int, firstKey func(unit int) []byte) {
	step := (len(rangeOf) + pieces - 1) / pieces
	for unit := range rangeOf {
		if unit > 0 && unit%step == 0 {
			last := &l.ranges[len(l.ranges)-1]
			next := keyRange{last.shard, span{low: firstKey(unit), high: last.high}}
			last.high = next.low
			l.ranges = append(l.ranges, next)
		}
		rangeOf[unit] = len(l.ranges) - 1
	}
}

// Ranges returns the number of ranges.
func (l *Layout) Ranges() int { return len(l.ranges) }

// KeyEncoder encodes record versions for a Layout. It is not safe for concurrent use.
type KeyEncoder struct {
	Layout *Layout
	// Emit receives each key with the number of its range. It must not retain the slices.
	Emit func(number int, key, value []byte) error

	key, value []byte
}

// Encode emits the keys of one version. The indexes of a record's versions count from 1, and only the newest version
// may have a search document or postings.
func (e *KeyEncoder) Encode(w *record.Write, index uint64, time int64) error {
	if index == 0 || index > builtIndex || w.SameDocument != 0 || w.Reindexes != 0 {
		return fmt.Errorf("storage: a version in table %d cannot be encoded without a store", w.Key.Table)
	}
	records := e.Layout.slotRanges[w.Key.Slot()]
	h := versionHeader{flags: writeFlags(w, &head{}), version: w.Version, time: time}
	e.key = appendVersion(appendRecord(e.key[:0], w.Key), index)
	e.value = appendVersionValue(e.value[:0], h, w.Attributes, w.Body)
	if err := e.Emit(records, e.key, e.value); err != nil || h.flags&flagDocument == 0 {
		return err
	}
	d := documentValue{version: w.Version, document: w.Document, postings: w.Postings}
	e.key = appendVersion(appendRecord(e.key[:0], documentKey(w.Key)), index)
	e.value = appendDocumentValue(e.value[:0], d)
	if err := e.Emit(records, e.key, e.value); err != nil {
		return err
	}
	shard := e.Layout.ranges[records].shard
	e.value = d.appendCover(e.value[:0], index)
	for _, p := range w.Postings {
		var cover []byte
		if p.Covers {
			cover = e.value
		}
		e.key = appendPosting(e.key[:0], shard, p, w.Key)
		if err := e.Emit(e.Layout.fieldRanges[shard][min(p.Field, densePostingFields-1)], e.key, cover); err != nil {
			return err
		}
	}
	return nil
}

// SortedRanges holds the keys that were emitted for a Layout.
type SortedRanges interface {
	// Bytes returns the total length of a range's keys and values.
	Bytes(number int) int64
	// Read calls visit for each key of a range, in order.
	Read(number int, visit func(key, value []byte) error) error
}

// partCount returns the number of parts of a range. It follows from the size alone, so ranges can number their parts
// without waiting for each other.
func (l *Layout) partCount(bytes int64) int64 { return bytes/l.partBytes + 1 }

// WriteRange passes the parts of one range to put, and returns their description for [Layout.Manifests]. Like a
// manifest, that description can identify patients. time is the shards' time, which no version may exceed.
func (l *Layout) WriteRange(
	number int, keys SortedRanges, time int64, put func(shard ShardID, part int, content []byte) error,
) (description []byte, err error) {
	r, first := l.ranges[number], 0
	for n := number - 1; n >= 0 && l.ranges[n].shard == r.shard; n-- {
		first += int(l.partCount(keys.Bytes(n)))
	}
	total := keys.Bytes(number)
	var read, written int64
	low, table, sum := r.low, newOpenTableWriter(l.tables, formats[0].of), newPartSum()
	endPart := func(high []byte) error {
		table.replace(span{low: low, high: high})
		content, err := table.close()
		table = nil
		if err != nil {
			return fmt.Errorf("storage: build snapshot: %w", err)
		}
		for _, v := range []uint64{sum.keys, sum.bytes, sum.Sum64()} {
			description = binary.AppendUvarint(description, v)
		}
		description = record.AppendBytes(description, high)
		low, sum, written = high, newPartSum(), written+1
		return put(r.shard, first+int(written)-1, appendChecksum(content))
	}
	add := func(key, value []byte) error {
		if read > 0 && read >= total*(written+1)/l.partCount(total) {
			if err := endPart(bytes.Clone(key)); err != nil {
				return err
			}
			table = newOpenTableWriter(l.tables, formats[0].of)
		}
		read += int64(len(key) + len(value))
		sum.add(pair{key: key, value: value})
		return table.set(key, value)
	}
	if r.low[0] == spaceState {
		m := l.manifest(r.shard, time)
		err = add(r.low, m.shardMeta().append(nil))
	} else {
		err = keys.Read(number, add)
	}
	if err == nil {
		err = endPart(r.high)
	}
	if table != nil {
		_, _ = table.close() // only ends its goroutine; err is set
	}
	if err == nil && written != l.partCount(total) {
		err = errors.New("storage: build snapshot: a range does not have its declared size")
	}
	return description, err
}

func (l *Layout) manifest(id ShardID, time int64) Manifest {
	return Manifest{Shard: id, Bounds: l.shards[id], Index: builtIndex, Term: 1, Time: time, Floor: builtIndex}
}

// Manifests returns the manifest of each shard, given the results of WriteRange for all ranges and the same time.
func (l *Layout) Manifests(descriptions [][]byte, time int64) ([]Manifest, error) {
	manifests := make([]Manifest, len(l.shards))
	for id := range manifests {
		manifests[id] = l.manifest(ShardID(id), time)
	}
	for number, r := range l.ranges {
		d := record.Decoder{Rest: descriptions[number]}
		for low := r.low; len(d.Rest) > 0; {
			p := PartInfo{Keys: d.Uvarint(), Bytes: d.Uvarint(), Sum: d.Uvarint(), low: low, high: d.Bytes()}
			manifests[r.shard].Parts, low = append(manifests[r.shard].Parts, p), p.high
		}
	}
	for id := range manifests {
		if err := manifests[id].check(); err != nil {
			return nil, err
		}
	}
	return manifests, nil
}
