package storage

import (
	"encoding/binary"
	"fmt"

	"vertebra/storage/record"
)

// Flags of a record version. flagKeepHistory is never read, but must still be written because older releases write it
// and replicas are compared byte for byte.
const (
	flagDeleted      = 1 << iota // the version is a deletion
	flagKeepHistory              // the replaced version is retained
	flagDocument                 // the version has a search document
	flagNoDocument               // an earlier version had a document, but this one does not
	flagPostingsOnly             // the document has only postings and is not in the search index
	flagSameDocument             // the document is inherited from the previous version
	flagCompressed               // the body is compressed; see decompress
	flagInherited                // the version was first written in an earlier era; see record.Record.Inherited
)

// versionHeader precedes a record's attributes and body in a stored value.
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
	r := valueReader{record.Decoder{Rest: b}}
	h = versionHeader{flags: r.Byte(), version: r.Uvarint(), time: r.Varint()}
	attributes = r.Bytes()
	return h, attributes, r.Rest, r.err()
}

// documentValue is a stored search document. It lists the version's postings, so that garbage collection can find those
// that no retained version uses. Posting keys are unversioned, because most postings outlive a version and so need not
// be rewritten.
type documentValue struct {
	version  uint64 // 0 for a tombstone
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

// cutDocumentValue decodes a document and its postings. cutDocument skips the postings.
func cutDocumentValue(b []byte) (documentValue, error) {
	d, r := cutDocument(b)
	if len(r.Rest) > 0 {
		const postingBytes = 12 // a little below the average
		d.postings = make([]record.Posting, 0, min(len(r.Rest)/postingBytes+1, 16))
	}
	for !r.Bad && len(r.Rest) > 0 {
		p, ok := record.PostingOf(r.Uvarint(), r.Bytes())
		if !ok {
			r.Fail()
		}
		d.postings = append(d.postings, p)
	}
	return d, r.err()
}

// appendCover appends the value of a covering posting: the index since which the document has been current, and the
// document. The value is empty if there is no document, as it is for plain postings and those of replaced versions.
func (d documentValue) appendCover(b []byte, since uint64) []byte {
	if len(d.document) == 0 {
		return b
	}
	return append(binary.AppendUvarint(b, since), d.document...)
}

// cutCover returns the document in a covering posting if it is visible at the given index, and nil otherwise.
func cutCover(b []byte, at uint64) []byte {
	if since, document := splitCover(b); since <= at {
		return document
	}
	return nil
}

// splitCover is the inverse of appendCover. The document is nil if the posting has none.
func splitCover(b []byte) (since uint64, document []byte) {
	since, size := binary.Uvarint(b)
	if size <= 0 {
		return 0, nil
	}
	return since, b[size:]
}

func cutDocument(b []byte) (documentValue, valueReader) {
	r := valueReader{record.Decoder{Rest: b}}
	d := documentValue{version: r.Uvarint(), document: r.Bytes()}
	return d, r
}

// garbage is a garbage marker. It identifies a replaced version and records whether a deletion replaced it.
type garbage struct {
	key      record.Key
	replaced uint64 // log index of the version replaced
	deletion bool
	// If purge is set, the marker stands for all replaced versions in that scope instead. See record.Purge.
	purge record.PurgeScope
}

func (g garbage) append(b []byte) []byte {
	b = binary.AppendUvarint(b, g.replaced)
	if g.deletion {
		b = append(b, 1)
	} else {
		b = append(b, byte(g.purge)<<1)
	}
	return appendKeyValue(b, g.key)
}

func cutGarbage(b []byte) (garbage, error) {
	r := valueReader{record.Decoder{Rest: b}}
	replaced, kind := r.Uvarint(), r.Byte()
	g := garbage{replaced: replaced, deletion: kind == 1, purge: record.PurgeScope(kind >> 1), key: r.key()}
	return g, r.err()
}

// expiry is an expiry marker. It identifies an outcome and the time at which it was written.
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
	r := valueReader{record.Decoder{Rest: b}}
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
	r := valueReader{record.Decoder{Rest: b}}
	time = r.Varint()
	e = record.Event{Type: string(r.Bytes()), Subject: record.Subject(r.Bytes())}
	e.Body = cloned(r.Rest)
	return time, e, r.err()
}

// shardMeta is a shard's metadata, stored as one value.
type shardMeta struct {
	Bounds
	index uint64 // applied index
	term  uint64
	time  int64
	floor uint64
}

func (k shardMeta) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(k.Low))
	b = binary.AppendUvarint(b, uint64(k.High))
	b = binary.AppendUvarint(b, k.index)
	b = binary.AppendUvarint(b, k.term)
	b = binary.AppendVarint(b, k.time)
	return k.appendSplits(binary.AppendUvarint(b, k.floor))
}

func decodeShardMeta(b []byte) (shardMeta, error) {
	r := valueReader{record.Decoder{Rest: b}}
	k := shardMeta{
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

// valueReader decodes the fields of a stored value.
type valueReader struct{ record.Decoder }

func (r *valueReader) err() error {
	if r.Bad {
		return fmt.Errorf("%w: value", ErrCorrupt)
	}
	return nil
}

func (r *valueReader) key() record.Key {
	return record.Key{Table: record.Table(r.Byte()), Subject: record.Subject(r.Bytes()), Rest: string(r.Bytes())}
}

// cloned returns a copy of b, or nil if b is empty, so that empty values round-trip.
func cloned(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return append(make([]byte, 0, len(b)), b...)
}
