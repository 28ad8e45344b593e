package audit

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"strings"

	"github.com/google/uuid"

	"vertebra/storage/record"
)

// A change is replicated at once, but its entry only when the node's log is next shipped. The change therefore carries
// a receipt: a copy of the entry as far as it is known, from which the entry is recovered if the node's log is lost.
// Both have the same Entry.Change, by which recovery knows whether the entry has arrived.

// Recovered is the Code of an entry that was made from a receipt.
const Recovered = "RECOVERED"

// LogTag identifies a log in its receipts.
type LogTag [4]byte

// TagOf returns the tag of the named log.
func TagOf(log string) (tag LogTag) {
	binary.BigEndian.PutUint32(tag[:], crc32.ChecksumIEEE([]byte(log)))
	return tag
}

// NewReceipt returns the receipt of a change's entry that will be written to a log, with the given subjects in place of
// the entry's own. It lacks the entry's About, Kinds and Status. Every change stores one, so its texts are packed.
func NewReceipt(log LogTag, e *Entry, subjects []record.Subject) []byte {
	const usualBytes = 128
	b := binary.AppendVarint(append(make([]byte, 0, usualBytes), log[:]...), e.Time)
	if e.Change != 0 {
		b = binary.BigEndian.AppendUint64(append(b, changeMark), e.Change)
	}
	for _, s := range e.texts() {
		b = appendPacked(b, *s)
	}
	for _, s := range subjects {
		b = appendPacked(b, string(s))
	}
	return b
}

// ParseReceipt returns the entry in a receipt, and reports whether it is one of the given log.
func ParseReceipt(receipt []byte, log LogTag) (_ Entry, found bool, err error) {
	rest, found := bytes.CutPrefix(receipt, log[:])
	if !found {
		return Entry{}, false, nil
	}
	d := record.Decoder{Rest: rest}
	e := Entry{Time: d.Varint(), Changes: true}
	if rest, numbered := bytes.CutPrefix(d.Rest, []byte{changeMark}); numbered {
		d.Rest = rest
		e.Change = readChange(&d)
	}
	for _, s := range e.texts() {
		*s = readPacked(&d)
	}
	for len(d.Rest) > 0 && !d.Bad {
		e.Subjects = append(e.Subjects, record.Subject(readPacked(&d)))
	}
	if d.Bad {
		return Entry{}, false, ErrCorrupt
	}
	return e, true, nil
}

// A packed text begins with one of these. All but an empty one continue with a length and bytes.
const (
	packedEmpty = iota
	packedPlain
	// A number, or an IPv4 address with its port, has half a byte for each character: its index in numberCharacters.
	packedNumber
	packedUUID
	packedUpperUUID
	// changeMark precedes the number of the change, if the receipt has one. No text begins with it.
	changeMark

	numberCharacters = "0123456789.:"
	// noCharacter fills the last byte of a number.
	noCharacter = 0xf
)

func appendPacked(b []byte, s string) []byte {
	const uuidLength = 36
	if s == "" {
		return append(b, packedEmpty)
	}
	if len(s) <= uuidLength && strings.Trim(s, numberCharacters) == "" {
		b = append(b, packedNumber, byte((len(s)+1)/2))
		for i := 0; i < len(s); i += 2 {
			low := noCharacter
			if i+1 < len(s) {
				low = strings.IndexByte(numberCharacters, s[i+1])
			}
			b = append(b, byte(strings.IndexByte(numberCharacters, s[i])<<4|low))
		}
		return b
	}
	if len(s) == uuidLength {
		id, err := uuid.Parse(s)
		switch lower := id.String(); {
		case err == nil && s == lower:
			return record.AppendBytes(append(b, packedUUID), id[:])
		case err == nil && s == strings.ToUpper(lower):
			return record.AppendBytes(append(b, packedUpperUUID), id[:])
		}
	}
	return appendText(append(b, packedPlain), s)
}

func readPacked(d *record.Decoder) string {
	kind := d.Byte()
	if kind == packedEmpty {
		return ""
	}
	b := d.Bytes()
	switch {
	case kind == packedPlain:
		return string(b)
	case kind == packedNumber:
		var text []byte
		for _, pair := range b {
			for _, i := range [...]int{int(pair >> 4), int(pair & 0xf)} {
				if i < len(numberCharacters) {
					text = append(text, numberCharacters[i])
				}
			}
		}
		return string(text)
	case kind == packedUUID && len(b) == len(uuid.UUID{}):
		return uuid.UUID(b).String()
	case kind == packedUpperUUID && len(b) == len(uuid.UUID{}):
		return strings.ToUpper(uuid.UUID(b).String())
	}
	d.Fail()
	return ""
}
