package storage

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"vertebra/storage/record"
)

// Checksum hashes the records and search documents visible in the slots from low to high inclusive. Equal replicas have
// equal checksums at the same index, regardless of any later entries or garbage collection. For that reason it excludes
// outcomes and events, whose removal is not versioned, and posting keys, which linger until they are collected.
// [Store.Check] verifies the postings against the documents.
func (v *View) Checksum(low, high record.Slot) (uint64, error) {
	var sum checksum
	sum.Reset()
	s := slotSpan(max(low, v.bounds.Low), min(high, v.bounds.High))
	for kv, err := range v.visible(s, nil) {
		if err != nil {
			return 0, err
		}
		if skip, err := isTransient(kv); err != nil {
			return 0, err
		} else if !skip {
			sum.add(kv)
		}
	}
	return sum.Sum64(), nil
}

type checksum struct {
	xxhash.Digest
	length []byte
}

// add hashes a key and value with their lengths, so that the encoding is unambiguous.
func (c *checksum) add(kv pair) {
	for _, part := range [][]byte{kv.key, kv.value} {
		c.length = binary.AppendUvarint(c.length[:0], uint64(len(part)))
		c.Write(c.length)
		c.Write(part)
	}
}

// isTransient reports whether kv is a tombstone or an outcome, which one replica may have collected before another.
func isTransient(kv pair) (bool, error) {
	switch tableOf(kv.key) {
	case record.Outcomes:
		return true, nil
	case record.Documents:
		d, r := cutDocument(kv.value)
		return d.version == 0, r.err()
	}
	h, _, _, err := cutVersionValue(kv.value)
	return h.deleted(), err
}
