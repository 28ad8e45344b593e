package engine

import (
	"encoding/binary"
	"strings"

	bleve "github.com/blevesearch/bleve_index_api"

	"vertebra/index"
)

// Each bleve document has two fields: the mandatory ID, and one that holds all terms.
const (
	idField   = "_id"
	termField = "t"
)

const (
	// chunkBytes is the space for terms that a converter allocates at once.
	chunkBytes = 64 << 10
	// largeMap is a number of terms that few documents exceed.
	largeMap = 28
)

// converter makes the documents of one batch, and so of one segment.
//
// Bleve wants each document's terms as a map, and visits the documents several times in random order. With a map for
// each document, most of the time goes to cache misses. A document therefore holds its terms in one string, and each
// field has one map that is refilled when bleve asks for it. Bleve builds a segment on one goroutine, and has finished
// with a document's maps before it asks for the next one's.
type converter struct {
	// chunk holds the terms of the latest documents side by side, and encoded those of the current one.
	chunk   strings.Builder
	encoded []byte

	termMap, idMap bleve.TokenFrequencies
	// once is the value of every term in the maps, since the index stores no positions.
	once bleve.TokenFreq
}

func newConverter() *converter {
	c := &converter{termMap: bleve.TokenFrequencies{}, idMap: bleve.TokenFrequencies{}}
	c.once.SetFrequency(1)
	return c
}

// document returns bleve's form of a document.
func (c *converter) document(id string, p *index.Profile, d index.Document) *bleveDocument {
	c.encoded = c.encoded[:0]
	for f, value := range d.All() {
		p.TermsOfValue(f, value, c.encode)
	}
	if c.chunk.Cap()-c.chunk.Len() < len(c.encoded) {
		c.chunk.Reset()
		c.chunk.Grow(max(chunkBytes, len(c.encoded)))
	}
	start := c.chunk.Len()
	c.chunk.Write(c.encoded)
	return &bleveDocument{id: id, terms: c.chunk.String()[start:], converter: c}
}

func (c *converter) encode(profile uint8, f index.Field, kind byte, value string) {
	start := len(c.encoded) + 2
	c.encoded = index.AppendTerm(append(c.encoded, 0, 0), profile, f, kind, value)
	binary.BigEndian.PutUint16(c.encoded[start-2:], uint16(len(c.encoded)-start))
}

// bleveDocument implements bleve's Document with precomputed terms, bypassing the mapping and analysis that would be
// half the cost of indexing. Only the ID is stored; there are no doc values, positions or norms.
type bleveDocument struct {
	id string
	// terms holds each term after its length in two bytes. Terms may repeat.
	terms     string
	converter *converter
}

// ID implements bleve's Document.
func (d *bleveDocument) ID() string { return d.id }

// Size implements bleve's Document.
func (d *bleveDocument) Size() int { return len(d.id) + len(d.terms) }

// VisitFields implements bleve's Document.
func (d *bleveDocument) VisitFields(visit bleve.FieldVisitor) {
	visit(bleveTerms{bleveField{d}})
	visit(bleveIDField{bleveField{d}})
}

// VisitComposite implements bleve's Document.
func (d *bleveDocument) VisitComposite(bleve.CompositeFieldVisitor) {}

// HasComposite implements bleve's Document.
func (d *bleveDocument) HasComposite() bool { return false }

// NumPlainTextBytes implements bleve's Document.
func (d *bleveDocument) NumPlainTextBytes() uint64 { return 0 }

// AddIDField implements bleve's Document. The field already exists.
func (d *bleveDocument) AddIDField() {}

// StoredFieldsBytes implements bleve's Document.
func (d *bleveDocument) StoredFieldsBytes() uint64 { return uint64(len(d.id)) }

// Indexed implements bleve's Document.
func (d *bleveDocument) Indexed() bool { return true }

// bleveField has the methods of bleve's Field that are the same for both fields of a document.
type bleveField struct{ document *bleveDocument }

// ArrayPositions implements bleve's Field.
func (bleveField) ArrayPositions() []uint64 { return nil }

// EncodedFieldType implements bleve's Field: text.
func (bleveField) EncodedFieldType() byte { return 't' }

// Analyze implements bleve's Field. The terms are precomputed, so it does nothing.
func (bleveField) Analyze() {}

// AnalyzedLength implements bleve's Field. It is constant, which lets bleve inline a single-document posting list in
// the dictionary.
func (bleveField) AnalyzedLength() int { return 1 }

// NumPlainTextBytes implements bleve's Field.
func (bleveField) NumPlainTextBytes() uint64 { return 0 }

// bleveTerms is the field with a document's terms.
type bleveTerms struct{ bleveField }

// Name implements bleve's Field.
func (bleveTerms) Name() string { return termField }

// Value implements bleve's Field.
func (bleveTerms) Value() []byte { return nil }

// Options implements bleve's Field.
func (bleveTerms) Options() bleve.FieldIndexingOptions { return bleve.IndexField | bleve.SkipFreqNorm }

// AnalyzedTokenFrequencies implements bleve's Field. The result is valid until another document's is requested.
func (f bleveTerms) AnalyzedTokenFrequencies() bleve.TokenFrequencies {
	c := f.document.converter
	if len(c.termMap) > largeMap {
		c.termMap = bleve.TokenFrequencies{} // a map never shrinks, so clearing and reading it would stay slow
	}
	clear(c.termMap)
	for rest := f.document.terms; rest != ""; {
		end := 2 + int(rest[0])<<8 + int(rest[1])
		c.termMap[rest[2:end]] = &c.once
		rest = rest[end:]
	}
	return c.termMap
}

// bleveIDField is the field with a document's ID.
type bleveIDField struct{ bleveField }

// Name implements bleve's Field.
func (bleveIDField) Name() string { return idField }

// Value implements bleve's Field.
func (f bleveIDField) Value() []byte { return []byte(f.document.id) }

// Options implements bleve's Field.
func (bleveIDField) Options() bleve.FieldIndexingOptions {
	return bleve.IndexField | bleve.SkipFreqNorm | bleve.StoreField
}

// AnalyzedTokenFrequencies implements bleve's Field. The result is valid until another document's is requested.
func (f bleveIDField) AnalyzedTokenFrequencies() bleve.TokenFrequencies {
	c := f.document.converter
	clear(c.idMap)
	c.idMap[f.document.id] = &c.once
	return c.idMap
}
