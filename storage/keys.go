package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// The key layout of the state database is confined to this file; see also Example_layout. The first byte of a key
// identifies its key space.
//
//	d slot table subject rest ^index              record version
//	p shard field value slot subject table rest   posting
//	o field value slot subject table rest         node-local copy of a posting; see directory
//	s shard                                       shard metadata
//	l shard name                                  node-local value
//	q shard index ordinal                         index queue entry
//	g shard index ordinal                         garbage marker for a replaced version
//	x shard index ordinal                         expiry marker for an outcome
//	e shard index ordinal                         event
//	m name                                        store metadata
//
// Numbers are big-endian, so that they sort numerically. ^index is the bitwise complement, so that the newest version
// sorts first. Variable-length parts (subject, rest, value) are escaped and terminated, which makes the encoding
// prefix-free and, unlike a length prefix, preserves their order.
const (
	spaceRecord  = 'd'
	spacePosting = 'p'
	spaceState   = 's'
	spaceLocal   = 'l'
	spaceQueue   = 'q'
	spaceGarbage = 'g'
	spaceExpiry  = 'x'
	spaceEvent   = 'e'
	spaceMeta    = 'm'
	// spaceDirectory directly precedes spacePosting, so that one iterator can cover both.
	spaceDirectory = 'o'
)

const (
	escape     = 0x00
	terminator = 0x01 // after escape: end of the part
	escaped    = 0xff // after escape: a literal zero byte

	recordHeaderLen = 1 + 2 + 1 // space, slot, table
	versionLen      = 8
)

// appendEscaped appends a part with its zero bytes escaped and no terminator.
func appendEscaped[T string | []byte](b []byte, part T) []byte {
	for i := range len(part) {
		b = append(b, part[i])
		if part[i] == escape {
			b = append(b, escaped)
		}
	}
	return b
}

func appendPart[T string | []byte](b []byte, part T) []byte {
	return append(appendEscaped(b, part), escape, terminator)
}

// partEnd returns the offset just past the first part's terminator, or -1 if there is none.
func partEnd(b []byte) int {
	for at := 0; at+1 < len(b); at += 2 {
		// A number in a key begins with several zero bytes, and a search for each would cost more than this test.
		if b[at] != escape {
			i := bytes.IndexByte(b[at:len(b)-1], escape)
			if i < 0 {
				return -1
			}
			at += i
		}
		if b[at+1] == terminator {
			return at + 2
		}
	}
	return -1
}

// cutPart returns the first part of b, unescaped, and the remaining bytes. The part aliases b if it contains no
// escapes.
func cutPart(b []byte) (part, rest []byte, err error) {
	end := partEnd(b)
	if end < 0 {
		return nil, nil, errKey
	}
	part, rest = b[:end-2:end-2], b[end:]
	if bytes.IndexByte(part, escape) < 0 {
		return part, rest, nil
	}
	return appendCutPart(make([]byte, 0, len(part)), b)
}

// appendCutPart is like cutPart, but appends the part to a buffer.
func appendCutPart(buffer, b []byte) (part, rest []byte, err error) {
	for i := 0; i+1 < len(b); i++ {
		if b[i] != escape {
			continue
		}
		switch b[i+1] {
		case terminator:
			return append(buffer, b[:i]...), b[i+2:], nil
		case escaped:
			buffer = append(buffer, b[:i+1]...)
			b, i = b[i+2:], -1
		default:
			return nil, nil, errKey
		}
	}
	return nil, nil, errKey
}

// recordSplit implements the comparer's Split. The version is the suffix of a record key, so Bloom filters are built
// per record and serve reads at any version. Other keys, including pebble's shortened separators, have no suffix.
func recordSplit(key []byte) int {
	if end, ok := recordEnd(key); ok {
		return end
	}
	return len(key)
}

// recordEnd returns the offset of the version in a record key.
func recordEnd(key []byte) (int, bool) {
	if len(key) <= recordHeaderLen || key[0] != spaceRecord {
		return 0, false
	}
	subject := partEnd(key[recordHeaderLen:])
	if subject < 0 {
		return 0, false
	}
	rest := partEnd(key[recordHeaderLen+subject:])
	if rest < 0 {
		return 0, false
	}
	return recordHeaderLen + subject + rest, true
}

// recordSuccessor implements the comparer's ImmediateSuccessor, returning the first key after all versions of a record.
// Pebble's default appends a zero byte, which sorts before the versions and makes NextPrefix stop at each version in a
// memtable.
func recordSuccessor(dst, prefix []byte) []byte {
	if end, ok := recordEnd(prefix); ok && end == len(prefix) {
		return appendAfterRecord(dst, prefix)
	}
	return append(append(dst, prefix...), 0)
}

// appendAfterRecord appends the first key after all versions of a record, given its key without a version.
func appendAfterRecord(dst, prefix []byte) []byte {
	dst = append(dst, prefix...)
	dst[len(dst)-1] = terminator + 1
	return dst
}

// newComparer returns a bytewise comparer. Because parts are terminated, byte order is also the prefix-then-suffix
// order that pebble requires.
func newComparer() *pebble.Comparer {
	c := *pebble.DefaultComparer
	c.Name = "vertebra.state.1"
	c.Split = recordSplit
	c.ImmediateSuccessor = recordSuccessor
	c.Compare = bytes.Compare
	c.Equal = bytes.Equal
	c.ComparePointSuffixes = bytes.Compare
	c.CompareRangeSuffixes = bytes.Compare
	// Show only the key space and the slot or shard in pebble's logs and errors. The rest may identify a patient.
	c.FormatKey = func(key []byte) fmt.Formatter { return pebble.DefaultComparer.FormatKey(key[:min(len(key), 3)]) }
	return &c
}

func appendSlot(b []byte, slot record.Slot) []byte {
	return binary.BigEndian.AppendUint16(append(b, spaceRecord), uint16(slot))
}

func appendSlotTable(b []byte, slot record.Slot, table record.Table) []byte {
	return append(appendSlot(b, slot), byte(table))
}

func appendSubject(b []byte, subject record.Subject, table record.Table) []byte {
	return appendPart(appendSlotTable(b, subject.Slot(), table), string(subject))
}

// setTable replaces the table in a record key, or in a prefix that includes the table.
func setTable(key []byte, table record.Table) { key[recordHeaderLen-1] = byte(table) }

// appendRecord appends the key of a record without its version.
func appendRecord(b []byte, k record.Key) []byte {
	return appendPart(appendSubject(b, k.Subject, k.Table), k.Rest)
}

func appendVersion(b []byte, index uint64) []byte {
	return binary.BigEndian.AppendUint64(b, ^index)
}

// documentKey returns the key of k's search document.
func documentKey(k record.Key) record.Key {
	return record.Key{Subject: k.Subject, Table: record.Documents, Rest: string([]byte{byte(k.Table)}) + k.Rest}
}

// documentOf is the inverse of documentKey.
func documentOf(k record.Key) (record.Key, error) {
	if k.Table != record.Documents || len(k.Rest) == 0 {
		return record.Key{}, errKey
	}
	return record.Key{Subject: k.Subject, Table: record.Table(k.Rest[0]), Rest: k.Rest[1:]}, nil
}

func outcomeKey(subject record.Subject, id record.RequestID) record.Key {
	return record.Key{Subject: subject, Table: record.Outcomes, Rest: string(id[:])}
}

// appendKey returns the key under which a record.Append is stored. The index and ordinal make it unique.
func appendKey(k record.Key, index uint64, ordinal uint32) record.Key {
	rest := binary.BigEndian.AppendUint64([]byte(k.Rest), index)
	k.Rest = string(binary.BigEndian.AppendUint32(rest, ordinal))
	return k
}

// cutRecord decodes a record key and its log index.
func cutRecord(b []byte) (record.Key, uint64, error) {
	if len(b) < recordHeaderLen || b[0] != spaceRecord {
		return record.Key{}, 0, errKey
	}
	subject, b2, err := cutPart(b[recordHeaderLen:])
	if err != nil {
		return record.Key{}, 0, err
	}
	rest, b3, err := cutPart(b2)
	if err != nil || len(b3) != versionLen {
		return record.Key{}, 0, errKey
	}
	k := record.Key{Subject: record.Subject(subject), Table: record.Table(b[3]), Rest: string(rest)}
	return k, ^binary.BigEndian.Uint64(b3), nil
}

func slotOf(b []byte) record.Slot { return record.Slot(binary.BigEndian.Uint16(b[1:])) }

func tableOf(b []byte) record.Table { return record.Table(b[3]) }

func versionOf(b []byte) uint64 {
	return ^binary.BigEndian.Uint64(b[len(b)-versionLen:])
}

func appendField(b []byte, shard ShardID, field uint16) []byte {
	b = binary.BigEndian.AppendUint16(append(b, spacePosting), uint16(shard))
	return binary.BigEndian.AppendUint16(b, field)
}

func appendPosting(b []byte, shard ShardID, p record.Posting, k record.Key) []byte {
	return appendPostingOwner(appendPostingValue(b, shard, p.Field, p.Value), k)
}

// appendPostingValue appends the prefix of all postings with one value.
func appendPostingValue(b []byte, shard ShardID, field uint16, value []byte) []byte {
	return appendPart(appendField(b, shard, field), value)
}

// appendPostingOwner appends the end of a posting key, which identifies the record.
func appendPostingOwner(b []byte, k record.Key) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(k.Slot()))
	b = appendPart(b, string(k.Subject))
	return appendPart(append(b, byte(k.Table)), k.Rest)
}

// postingHeader is the length of the space, shard and field with which a posting's key begins.
const postingHeader = 1 + 2 + 2

// cutPosting decodes a posting key. The value aliases b unless it contains escapes.
func cutPosting(b []byte) (field uint16, p Posting, err error) {
	if len(b) < postingHeader {
		return 0, Posting{}, errKey
	}
	field = binary.BigEndian.Uint16(b[3:])
	value, b, err := cutPart(b[postingHeader:])
	if err != nil {
		return 0, Posting{}, errKey
	}
	key, err := cutPostingOwner(b)
	if err != nil {
		return 0, Posting{}, err
	}
	return field, Posting{Value: value, Key: key}, nil
}

// cutPostingOwner is the inverse of appendPostingOwner.
func cutPostingOwner(b []byte) (record.Key, error) {
	if len(b) < 2 {
		return record.Key{}, errKey
	}
	subject, b, err := cutPart(b[2:])
	if err != nil || len(b) < 1 {
		return record.Key{}, errKey
	}
	table := record.Table(b[0])
	rest, b, err := cutPart(b[1:])
	if err != nil || len(b) != 0 {
		return record.Key{}, errKey
	}
	return record.Key{Subject: record.Subject(subject), Table: table, Rest: string(rest)}, nil
}

// completeSlotsKey returns the key of the slots that the directory of postings covers.
func completeSlotsKey() []byte { return append([]byte{spaceMeta}, "directory"...) }

// rewriteKey returns the key of the store's RewriteProgress.
func rewriteKey() []byte { return append([]byte{spaceMeta}, "rewrite"...) }

// coarseKey rounds a key down to its space and its slot or shard, so that it identifies no person.
func coarseKey(key []byte) []byte { return key[:min(len(key), 3)] }

// appendDirectoryIndexKey appends the key of the applied index at which a shard last maintained the directory.
func appendDirectoryIndexKey(b []byte, shard ShardID) []byte {
	return append(appendSpace(b, spaceLocal, shard), "directory"...)
}

func appendDirectoryField(b []byte, field uint16) []byte {
	return binary.BigEndian.AppendUint16(append(b, spaceDirectory), field)
}

func appendDirectoryKey(b []byte, p record.Posting, k record.Key) []byte {
	return appendPostingOwner(appendPart(appendDirectoryField(b, p.Field), p.Value), k)
}

// appendDirectoryKeyOf appends the directory's key for a posting's key.
func appendDirectoryKeyOf(b, posting []byte) []byte {
	return append(append(b, spaceDirectory), posting[1+2:]...)
}

// postingOfDirectoryKey is the inverse of appendDirectoryKeyOf.
func postingOfDirectoryKey(shard ShardID, key []byte) []byte {
	return append(appendSpace(nil, spacePosting, shard), key[1:]...)
}

func slotOfDirectoryKey(key []byte) (record.Slot, error) {
	value := key[min(1+2, len(key)):]
	end := partEnd(value)
	if end < 0 || len(value) < end+2 || binary.BigEndian.Uint16(value[end:]) > uint16(record.ControlSlot) {
		return 0, errKey
	}
	return record.Slot(binary.BigEndian.Uint16(value[end:])), nil
}

// appendSpace appends the prefix of a per-shard key space.
func appendSpace(b []byte, space byte, shard ShardID) []byte {
	return binary.BigEndian.AppendUint16(append(b, space), uint16(shard))
}

func appendIndexed(b []byte, space byte, shard ShardID, index uint64, ordinal uint32) []byte {
	return AppendOrdinal(binary.BigEndian.AppendUint64(appendSpace(b, space, shard), index), uint64(ordinal))
}

// AppendOrdinal appends the ordinal of an event or marker, in an encoding that is prefix-free and sorts numerically. It
// takes four bytes unless the ordinal includes a shard ID above 2,047 (see [EventOrigin]).
func AppendOrdinal(b []byte, ordinal uint64) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(min(ordinal, math.MaxUint32)))
	if ordinal >= math.MaxUint32 {
		b = binary.BigEndian.AppendUint64(b, ordinal)
	}
	return b
}

func cutIndexed(b []byte) (index, ordinal uint64, err error) {
	switch {
	case len(b) == 1+2+8+4:
		ordinal = uint64(binary.BigEndian.Uint32(b[11:]))
	case len(b) == 1+2+8+4+8 && binary.BigEndian.Uint32(b[11:]) == math.MaxUint32:
		ordinal = binary.BigEndian.Uint64(b[15:])
	default:
		return 0, 0, errKey
	}
	return binary.BigEndian.Uint64(b[3:]), ordinal, nil
}

// span is the half-open key range [low, high).
type span struct{ low, high []byte }

// within returns the span of all keys that begin with prefix, which must not be all 0xff.
func within(prefix []byte) span {
	high := bytes.Clone(prefix)
	for i := len(high) - 1; ; i-- {
		if high[i]++; high[i] != 0 {
			return span{low: prefix, high: high[:i+1]}
		}
	}
}

func slotSpan(low, high record.Slot) span {
	if low > high {
		return span{low: appendSlot(nil, low), high: appendSlot(nil, low)}
	}
	return span{low: appendSlot(nil, low), high: within(appendSlot(nil, high)).high}
}

func spaceSpan(space byte, shard ShardID) span { return within(appendSpace(nil, space, shard)) }

// indexSpan returns the span of log indexes (from, to] in a key space ordered by index.
func indexSpan(space byte, shard ShardID, from, to uint64) span {
	s := spaceSpan(space, shard)
	if from == math.MaxUint64 {
		return span{low: s.high, high: s.high}
	}
	s.low = appendIndexed(nil, space, shard, from+1, 0)
	if to < math.MaxUint64 {
		s.high = appendIndexed(nil, space, shard, to+1, 0)
	}
	return s
}

// valueSpan returns the span of a field's postings with low <= value < high. A nil bound is unlimited.
func valueSpan(shard ShardID, field uint16, low, high []byte) span {
	return valuesBetween(appendField(nil, shard, field), low, high)
}

// directorySpan is like valueSpan for the directory of postings.
func directorySpan(field uint16, low, high []byte) span {
	return valuesBetween(appendDirectoryField(nil, field), low, high)
}

// groupPostings returns the span of the directory and the postings of all shards.
func groupPostings() span { return span{low: []byte{spaceDirectory}, high: []byte{spacePosting + 1}} }

func valuesBetween(prefix, low, high []byte) span {
	s := within(prefix)
	if low != nil {
		s.low = appendEscaped(bytes.Clone(prefix), low)
	}
	if high != nil {
		s.high = appendEscaped(bytes.Clone(prefix), high)
	}
	return s
}
