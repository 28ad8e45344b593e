package index

import (
	"slices"

	bleve "github.com/blevesearch/bleve_index_api"
)

// Each bleve document has two fields: the mandatory ID, and one that holds all terms.
const (
	idField   = "_id"
	termField = "t"
)

// bleveDocument implements bleve's Document with precomputed terms, bypassing the mapping and analysis that would be
// half the cost of indexing. Only the ID is stored; there are no doc values, positions or norms.
type bleveDocument struct {
	id     string
	fields [2]bleveField
}

// termCache holds the terms of the values in one batch. Most names and dates occur many times, and their documents share
// the terms, which bleve only reads.
type termCache map[profileValue][]sharedTerm

// profileValue is a value of a profile's field.
type profileValue struct {
	profile uint8
	field   Field
	value   string
}

type sharedTerm struct {
	text  string
	token *bleve.TokenFreq
}

// frequencies returns a document's distinct terms. The cache retains the document.
func (c termCache) frequencies(p *Profile, d Document) bleve.TokenFrequencies {
	all := make([]sharedTerm, 0, 32)
	for f, value := range d.All() {
		if slices.ContainsFunc(p.Terms, func(t TermSpec) bool { return t.Field == f }) {
			all = append(all, c.termsOf(p, f, value)...)
		}
	}
	terms := make(bleve.TokenFrequencies, len(all))
	for _, t := range all {
		terms[t.text] = t.token
	}
	return terms
}

func (c termCache) termsOf(p *Profile, f Field, value string) []sharedTerm {
	key := profileValue{p.Number, f, value}
	terms, found := c[key]
	if !found {
		p.termsOfValue(f, value, func(text string) {
			token := &bleve.TokenFreq{Term: []byte(text)}
			token.SetFrequency(1)
			terms = append(terms, sharedTerm{text, token})
		})
		c[key] = terms
	}
	return terms
}

// ID implements bleve's Document.
func (d *bleveDocument) ID() string { return d.id }

// Size implements bleve's Document.
func (d *bleveDocument) Size() int { return len(d.id) + 64*len(d.fields[0].terms) }

// VisitFields implements bleve's Document.
func (d *bleveDocument) VisitFields(visit bleve.FieldVisitor) {
	for i := range d.fields {
		visit(&d.fields[i])
	}
}

// VisitComposite implements bleve's Document.
func (d *bleveDocument) VisitComposite(bleve.CompositeFieldVisitor) {}

// HasComposite implements bleve's Document.
func (d *bleveDocument) HasComposite() bool { return false }

// NumPlainTextBytes implements bleve's Document.
func (d *bleveDocument) NumPlainTextBytes() uint64 { return 0 }

// AddIDField implements bleve's Document. The field already exists and needs only its term.
func (d *bleveDocument) AddIDField() {
	id := bleve.TokenFreq{Term: d.fields[1].value}
	id.SetFrequency(1)
	d.fields[1].terms = bleve.TokenFrequencies{d.id: &id}
}

// StoredFieldsBytes implements bleve's Document.
func (d *bleveDocument) StoredFieldsBytes() uint64 { return uint64(len(d.id)) }

// Indexed implements bleve's Document.
func (d *bleveDocument) Indexed() bool { return true }

// bleveField is one of the two fields of a bleveDocument.
type bleveField struct {
	name    string
	options bleve.FieldIndexingOptions
	value   []byte
	terms   bleve.TokenFrequencies
}

// Name implements bleve's Field.
func (f *bleveField) Name() string { return f.name }

// Value implements bleve's Field.
func (f *bleveField) Value() []byte { return f.value }

// ArrayPositions implements bleve's Field.
func (f *bleveField) ArrayPositions() []uint64 { return nil }

// EncodedFieldType implements bleve's Field: text.
func (f *bleveField) EncodedFieldType() byte { return 't' }

// Analyze implements bleve's Field. The terms are precomputed, so it does nothing.
func (f *bleveField) Analyze() {}

// Options implements bleve's Field.
func (f *bleveField) Options() bleve.FieldIndexingOptions { return f.options }

// AnalyzedLength implements bleve's Field. It is constant, which lets bleve inline a single-document posting list in
// the dictionary.
func (f *bleveField) AnalyzedLength() int { return 1 }

// AnalyzedTokenFrequencies implements bleve's Field.
func (f *bleveField) AnalyzedTokenFrequencies() bleve.TokenFrequencies { return f.terms }

// NumPlainTextBytes implements bleve's Field.
func (f *bleveField) NumPlainTextBytes() uint64 { return 0 }
