package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"vertebra/storage/record"
)

// A summary differs little from the one that it replaces, so most are stored as deltas. The base of a delta is the body
// of the record's next older stored version, which may be a delta too. Three rules keep every version readable:
//
//   - Only a write that keeps its history becomes a delta, so garbage collection never drops a base.
//   - The write names the log index of its base (record.Write.SameDocument), so no other version can come between them.
//   - Whatever removes kept history must leave the bases of the deltas that remain.
//
// wholeEvery bounds the work of a read: of that many consecutive versions, at least one is not a delta.
const wholeEvery = 8

// mayBeDelta reports whether a write may depend on the version that it replaces.
func mayBeDelta(w *record.Write) bool {
	return w.Key.Table == record.Summaries && w.KeepHistory && w.Version%wholeEvery != 1 &&
		w.SameDocument == 0 && w.Reindexes == 0 && len(w.Document) == 0 && len(w.Postings) == 0
}

// isDelta reports whether a stored version depends on the one before it.
func isDelta(h versionHeader, body []byte) bool {
	return h.flags&flagCompressed != 0 && len(body) > 0 && body[0] == deltaNumber
}

// appendDeltaHeader appends what precedes a delta's block. With the checksum, a lost base causes an error instead of a
// plausible but wrong summary.
func appendDeltaHeader(b, base []byte) []byte {
	return binary.BigEndian.AppendUint32(append(b, deltaNumber), uint32(xxhash.Sum64(base)))
}

// expandDelta is like decompress for the delta that a record has at a log index. It finds the older versions by moving
// it. prefix and delta may alias its value.
func expandDelta(it iterator, key record.Key, index uint64, prefix, delta []byte) ([]byte, error) {
	prefix, deltas := cloned(prefix), [][]byte{cloned(delta)}
	older := appendVersion(appendRecord(nil, key), index-1)
	for ok := it.SeekPrefixGE(older); ok && len(deltas) < wholeEvery; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		h, _, body, err := cutVersionValue(value)
		if err != nil {
			return nil, err
		}
		if isDelta(h, body) {
			deltas = append(deltas, cloned(body))
			continue
		}
		if h.flags&flagCompressed != 0 {
			body, err = decompress(nil, body)
		} else {
			body = cloned(body)
		}
		if err != nil {
			return nil, err
		}
		body, err = applyDeltas(body, deltas)
		if len(prefix) > 0 {
			body = append(prefix, body...)
		}
		return body, err
	}
	return nil, cmp.Or(it.Error(), ErrCorrupt)
}

// applyDeltas applies deltas, which are ordered newest first, to a body. It may overwrite the body.
func applyDeltas(body []byte, deltas [][]byte) ([]byte, error) {
	var spare []byte
	for _, delta := range slices.Backward(deltas) {
		block, ok := bytes.CutPrefix(delta, appendDeltaHeader(nil, body))
		if !ok {
			return nil, ErrCorrupt
		}
		next, err := messageCodec().Decode(spare[:0], body, block)
		if err != nil {
			return nil, ErrCorrupt
		}
		body, spare = next, body
	}
	return body, nil
}
