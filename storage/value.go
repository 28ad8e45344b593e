package storage

import (
	"encoding/binary"
	"fmt"

	"vertebra/storage/record"
)

// Flags of a version of a record. Nobody reads flagKeepHistory: it is written because replicas
// are compared byte by byte, and earlier builds write it.
const (
	flagDeleted      = 1 << iota // the record is absent from here on
	flagKeepHistory              // the version that this one replaced stays
	flagDocument                 // a search record stands beside this version
	flagNoDocument               // a version before had a search record, this one has none
	flagPostingsOnly             // the search record is not for the search index: it has postings alone
	flagSameDocument             // the search record is that of the version before, and stands there
)

// versionHeader is what stands in front of a record's attributes and body.
type versionHeader struct {
	flags   byte
	version uint64 // 0 when deleted
	time    int64
}

func (h versionHeader) deleted() bool { return h.flags&flagDeleted != 0 }

func appendVersionValue(b []byte, h versionHeader, attributes, body []byte) []byte {
	b = append(b, h.flags)
	b = binary.AppendUvarint(b, h.version)
	b = binary.AppendVarint(b, h.time)
	b = binary.AppendUvarint(b, uint64(len(attributes)))
	return append(append(b, attributes...), body...)
}

func cutVersionValue(b []byte) (h versionHeader, attributes, body []byte, err error) {
	r := valueReader{record.Cutter{Rest: b}}
	h = versionHeader{flags: r.Byte(), version: r.Uvarint(), time: r.Varint()}
	attributes = r.Bytes()
	return h, attributes, r.Rest, r.err()
}

// documentValue is what is kept of a search record: with the version that it
// describes, and the postings of that version, so that collection can tell which
// postings no kept version carries. The postings' own keys carry no version: most
// of a record's postings outlive its versions, and are then not written again.
type documentValue struct {
	version  uint64 // 0: from here on there is no search record
	document []byte
	postings []record.Posting
}

func appendDocumentValue(b []byte, d documentValue) []byte {
	b = binary.AppendUvarint(b, d.version)
	b = record.AppendBytes(b, d.document)
	for _, p := range d.postings {
		b = binary.AppendUvarint(b, p.Code())
		b = record.AppendBytes(b, p.Value)
	}
	return b
}

// cutDocumentValue reads all of b; cutDocument reads no postings.
func cutDocumentValue(b []byte) (documentValue, error) {
	d, r := cutDocument(b)
	for !r.Bad && len(r.Rest) > 0 {
		p, ok := record.PostingOf(r.Uvarint(), r.Bytes())
		if !ok {
			r.Fail()
		}
		d.postings = append(d.postings, p)
	}
	return d, r.err()
}

// appendCover appends what a posting that covers has as its value, while the search record is
// that of the newest version: since when that is, and the search record. Other postings, and
// those that covered a version before, have none. Nor is there one for no search record.
func (d documentValue) appendCover(b []byte, since uint64) []byte {
	if len(d.document) == 0 {
		return b
	}
	return append(binary.AppendUvarint(b, since), d.document...)
}

// cutCover returns the search record that a posting covers if the index sees it; nil otherwise.
func cutCover(b []byte, at uint64) []byte {
	since, size := binary.Uvarint(b)
	if size <= 0 || since > at {
		return nil
	}
	return b[size:]
}

func cutDocument(b []byte) (documentValue, valueReader) {
	r := valueReader{record.Cutter{Rest: b}}
	d := documentValue{version: r.Uvarint(), document: r.Bytes()}
	return d, r
}

// garbage names a version that an entry replaced, and whether what replaced it
// was a deletion.
type garbage struct {
	key      record.Key
	replaced uint64 // log index of the version replaced
	deletion bool
}

func (g garbage) append(b []byte) []byte {
	b = binary.AppendUvarint(b, g.replaced)
	if g.deletion {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	return appendKeyValue(b, g.key)
}

func cutGarbage(b []byte) (garbage, error) {
	r := valueReader{record.Cutter{Rest: b}}
	g := garbage{replaced: r.Uvarint(), deletion: r.Byte() == 1, key: r.key()}
	return g, r.err()
}

// expiry names an outcome by what its key is made of.
type expiry struct {
	time    int64
	subject record.Subject
	request record.RequestID
}

func (e expiry) append(b []byte) []byte {
	b = binary.AppendVarint(b, e.time)
	b = append(b, e.request[:]...)
	return append(b, e.subject...)
}

func cutExpiry(b []byte) (expiry, error) {
	r := valueReader{record.Cutter{Rest: b}}
	e := expiry{time: r.Varint()}
	copy(e.request[:], r.Take(len(e.request)))
	e.subject = record.Subject(r.Rest)
	return e, r.err()
}

func appendEventValue(b []byte, time int64, e record.Event) []byte {
	b = binary.AppendVarint(b, time)
	b = record.AppendBytes(b, e.Type)
	b = record.AppendBytes(b, e.Subject)
	return append(b, e.Body...)
}

func cutEventValue(b []byte) (time int64, e record.Event, err error) {
	r := valueReader{record.Cutter{Rest: b}}
	time = r.Varint()
	e = record.Event{Type: string(r.Bytes()), Subject: record.Subject(r.Bytes())}
	e.Body = cloned(r.Rest)
	return time, e, r.err()
}

// bookkeeping is what a shard keeps of itself, in one value.
type bookkeeping struct {
	Bounds
	index uint64 // applied index
	term  uint64
	time  int64
	floor uint64
}

func (k bookkeeping) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(k.Low))
	b = binary.AppendUvarint(b, uint64(k.High))
	b = binary.AppendUvarint(b, k.index)
	b = binary.AppendUvarint(b, k.term)
	b = binary.AppendVarint(b, k.time)
	return k.appendSplits(binary.AppendUvarint(b, k.floor))
}

func cutBookkeeping(b []byte) (bookkeeping, error) {
	r := valueReader{record.Cutter{Rest: b}}
	k := bookkeeping{
		Bounds: Bounds{Low: record.Slot(r.Uvarint()), High: record.Slot(r.Uvarint())},
		index:  r.Uvarint(), term: r.Uvarint(), time: r.Varint(), floor: r.Uvarint(),
	}
	k.cutSplits(&r)
	return k, r.err()
}

func appendKeyValue(b []byte, k record.Key) []byte {
	b = append(b, byte(k.Table))
	b = record.AppendBytes(b, k.Subject)
	return record.AppendBytes(b, k.Rest)
}

// valueReader cuts the parts of a value.
type valueReader struct{ record.Cutter }

func (r *valueReader) err() error {
	if r.Bad {
		return fmt.Errorf("%w: value", ErrCorrupt)
	}
	return nil
}

func (r *valueReader) key() record.Key {
	return record.Key{Table: record.Table(r.Byte()), Subject: record.Subject(r.Bytes()), Rest: string(r.Bytes())}
}

// cloned copies b; nothing is nil, so that what was written empty reads back equal.
func cloned(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return append(make([]byte, 0, len(b)), b...)
}
