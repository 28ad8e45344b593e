package index

import (
	"encoding/binary"
	"errors"
	"iter"
	"strings"
	"unsafe"
)

// ErrCorruptDocument is returned for bytes that are not a Document.
var ErrCorruptDocument = errors.New("index: corrupt document")

// Field is one searchable field of a record. A service declares its own numbers
// in its Profile; they are on disk and never renumbered.
type Field uint8

// Document is a search document: the normalised values by which a record can be found. It stays encoded and is read in
// place, because a search examines a few fields of many documents, and decoding into a struct would be ten times
// slower.
//
// Each value is encoded as the field number, the length as an unsigned varint, and the bytes.
type Document []byte

// With appends a value for field f and returns the extended document. A field may have many values, and their order is
// preserved. Empty values are ignored, as are those containing a zero byte, the separator in postings.
func (d Document) With(f Field, value string) Document {
	if value == "" || strings.IndexByte(value, separator) >= 0 {
		return d
	}
	d = append(d, byte(f))
	d = binary.AppendUvarint(d, uint64(len(value)))
	return append(d, value...)
}

// All yields every (field, value) in the order in which they were added. The
// strings alias the document.
func (d Document) All() iter.Seq2[Field, string] {
	return func(yield func(Field, string) bool) {
		rest := []byte(d)
		for len(rest) > 0 {
			f := Field(rest[0])
			n, size := binary.Uvarint(rest[1:])
			if size <= 0 || n == 0 || n > uint64(len(rest)-1-size) {
				return // malformed; Check reports it
			}
			value := rest[1+size : 1+size+int(n)]
			if !yield(f, unsafe.String(&value[0], len(value))) {
				return
			}
			rest = rest[1+size+int(n):]
		}
	}
}

// Values yields the values of one field.
func (d Document) Values(f Field) iter.Seq[string] {
	return func(yield func(string) bool) {
		for g, v := range d.All() {
			if g == f && !yield(v) {
				return
			}
		}
	}
}

// First returns the first value of a field, or "".
func (d Document) First(f Field) string {
	for v := range d.Values(f) {
		return v
	}
	return ""
}

// Check returns [ErrCorruptDocument] if d is malformed.
func (d Document) Check() error {
	size, length := 0, [binary.MaxVarintLen64]byte{}
	for _, v := range d.All() {
		size += 1 + binary.PutUvarint(length[:], uint64(len(v))) + len(v)
	}
	if size != len(d) {
		return ErrCorruptDocument
	}
	return nil
}
