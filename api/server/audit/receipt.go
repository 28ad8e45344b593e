package audit

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"vertebra/storage/record"
)

// A change is replicated at once, but its entry only when the node's log is next shipped. The change therefore carries
// a receipt: a copy of the entry as far as it is known, from which the entry is recovered if the node's log is lost.

// Recovered is the Code of an entry that was made from a receipt.
const Recovered = "RECOVERED"

// LogTag identifies a log in its receipts.
type LogTag [4]byte

// TagOf returns the tag of the named log.
func TagOf(log string) (tag LogTag) {
	binary.BigEndian.PutUint32(tag[:], crc32.ChecksumIEEE([]byte(log)))
	return tag
}

// NewReceipt returns the receipt of an entry that will be written to a log, with the given subjects in place of the
// entry's own.
func NewReceipt(log LogTag, e *Entry, subjects []record.Subject) []byte {
	const usualBytes = 192
	b := binary.AppendVarint(append(make([]byte, 0, usualBytes), log[:]...), e.Time)
	return appendEntry(b, e, subjects)
}

// ParseReceipt returns the entry in a receipt, and reports whether it is one of the given log.
func ParseReceipt(receipt []byte, log LogTag) (_ Entry, found bool, err error) {
	rest, found := bytes.CutPrefix(receipt, log[:])
	if !found {
		return Entry{}, false, nil
	}
	d := record.Decoder{Rest: rest}
	at := d.Varint()
	if d.Bad {
		return Entry{}, false, ErrCorrupt
	}
	e, err := decodeEntry(d.Rest)
	e.Time = at
	return e, err == nil, err
}
