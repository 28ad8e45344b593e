package index

import (
	"slices"
	"unicode/utf8"
)

// maxPostings limits the postings per composite and document, so that a record with hundreds of names cannot fill a log
// entry. Combinations of earlier values take precedence.
const maxPostings = 256

// separator separates the parts of a posting's value. It is the lowest byte, so values sort part by part. A Document's
// values never contain it.
const separator = 0x00

// Posting is a composite index entry for a document. It is stored as a key in the state database.
type Posting struct {
	// Field is the composite's number.
	Field uint16
	// Value is the composite's parts joined by 0x00.
	Value []byte
	// Covers is copied from Composite.Covers.
	Covers bool
}

// Postings returns the document's index entries: for each composite in order, every distinct combination of its parts'
// values. Parts on the same field use the same value, so the names Smith and Jones do not combine into ("sm", "jones").
// A document with no value for the first part has no entries. A missing later part is left empty, since a search may
// omit it.
func (p *Profile) Postings(d Document) []Posting {
	m := postingBuilder{all: make([]Posting, 0, 2*len(p.Composites)), buf: make([]byte, 0, 2*len(d))}
	var few [32]fieldValue // enough for most patients
	document := few[:0]
	for f, v := range d.All() { // decode once for all parts
		document = append(document, fieldValue{f, v})
	}
	head, chosen := make([]byte, 0, 64), make([]string, 0, 4)
	for i := range p.Composites {
		if c := &p.Composites[i]; len(c.Parts) > 0 {
			m.combine(c, len(m.all)+maxPostings, head, chosen, document)
		}
	}
	return m.all
}

// postingBuilder collects the postings of one document.
type postingBuilder struct {
	all []Posting
	// buf is a shared buffer for posting values, which avoids an allocation per posting.
	buf []byte
}

type fieldValue struct {
	field Field
	value string
}

// combine appends a posting for each combination of values for the remaining parts, until the total reaches most. The
// values chosen so far are encoded in head.
func (m *postingBuilder) combine(c *Composite, most int, head []byte, chosen []string, document []fieldValue) {
	if len(chosen) == len(c.Parts) {
		if cap(m.buf)-len(m.buf) < len(head) {
			m.buf = make([]byte, 0, max(len(head), cap(m.buf)))
		}
		from := len(m.buf)
		m.buf = append(m.buf, head...)
		m.all = append(m.all, Posting{Field: c.Number, Value: m.buf[from:len(m.buf):len(m.buf)], Covers: c.Covers})
		return
	}
	var few [4]string // enough for most patients
	values := c.values(few[:0], chosen, document)
	if len(chosen) > 0 {
		head = append(head, separator)
		if len(values) == 0 {
			values = append(values, "")
		}
	}
	for _, value := range values {
		if len(m.all) == most {
			break
		}
		m.combine(c, most, append(head, value...), append(chosen, value), document)
	}
}

// values appends the distinct, truncated values for the next part after chosen.
func (c *Composite) values(values []string, chosen []string, document []fieldValue) []string {
	part := c.Parts[len(chosen)]
	for _, has := range document {
		if has.field != part.Field || !c.isOf(has.value, part.Field, chosen) {
			continue
		}
		if v := part.cut(has.value); len(values) < maxPostings && !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	return values
}

// isOf reports whether value agrees with the choices for earlier parts on the same field.
func (c *Composite) isOf(value string, field Field, chosen []string) bool {
	for i, one := range chosen {
		if part := c.Parts[i]; part.Field == field && part.cut(value) != one {
			return false
		}
	}
	return true
}

// cut truncates a value to p.First characters, if that is set.
func (p Part) cut(value string) string {
	if p.PrefixLen == 0 {
		return value
	}
	return firstCharacters(value, p.PrefixLen)
}

// firstCharacters returns the first n characters of s, or all of a shorter s.
func firstCharacters(s string, n int) string {
	at := 0
	for ; n > 0 && at < len(s); n-- {
		_, size := utf8.DecodeRuneInString(s[at:])
		at += size
	}
	return s[:at]
}
