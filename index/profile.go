package index

import "cmp"

// Profile declares how one kind of record is indexed. Each searchable service defines one.
type Profile struct {
	// Number identifies the profile in a node's search index. It is stored on disk.
	Number uint8
	// Name is used in messages and metrics.
	Name string
	// Composites are the composite indexes for predefined lookups.
	Composites []Composite
	// Terms lists the fields that bleve indexes.
	Terms []TermSpec
	// Sketch summarises a Document. It must be pure and fast, and is needed only for queries with a Sieve.
	Sketch func(document []byte) Sketch `json:"-"`
	// If set, AppendExcerpt appends the part of a Document that is cached with its sketch. It must be pure and fast.
	AppendExcerpt func(b, document []byte) []byte `json:"-"`
	// If set, SketchField is the covering composite whose sketches a node caches in advance.
	SketchField uint16 `json:"-"`
	// DocumentVersion is the cluster version that last changed the documents or their terms, or 0 if none has. Older documents are
	// regenerated in the background. Until then, old documents and older releases must keep working, so a change may
	// add values but must not remove any.
	DocumentVersion int
	// Format is the version of documents that each node derives from records by itself. Raise it when the derivation
	// changes: Open then returns ErrOutdated for an existing index, and the node rebuilds the index.
	Format uint8
}

// Composite is a posting list over one or more fields: a key for every
// combination of the parts' values, in part order, so that equality on the
// leading parts and a prefix or range on the next one is one contiguous scan.
type Composite struct {
	// Number is the posting field stored on disk. It must be unique across profiles and never reused.
	Number uint16
	Parts  []Part
	// Covers stores the document in each posting, which saves a read per candidate but enlarges the index. Use it for
	// lookups with many candidates.
	Covers bool
	// Selective marks the first part as highly selective. The planner then prefers this composite to one that is also
	// constrained by a range, such as several years of birth dates.
	Selective bool
	// Since is the cluster version from which every node writes this composite, or 0 for an original one. Older
	// documents are backfilled, and Query.Plan ignores the composite until that is complete. All releases must
	// therefore agree on the composites of each version.
	Since int
}

// Part is one field of a composite.
type Part struct {
	Field Field
	// PrefixLen, if nonzero, truncates values to this many characters.
	PrefixLen int `json:"First"`
}

// TermSpec describes how bleve indexes a field.
type TermSpec struct {
	Field Field
	Kind  TermKind
	// As, if nonzero, indexes the values under another field. One lookup then serves both fields, and a value in both
	// is stored once, but a candidate may have the value in either.
	As Field
	// PrefixLen, if nonzero, truncates TermExact values to this many characters, which reduces the number of distinct
	// terms.
	PrefixLen int `json:"First"`
	// Since is the cluster version that added the term. See Composite.Since.
	Since int
}

// field returns the field under which the term is indexed.
func (t TermSpec) field() Field { return cmp.Or(t.As, t.Field) }

// TermKind is a way of making terms from a value.
type TermKind uint8

// The kinds of term.
const (
	// TermExact indexes the whole value.
	TermExact TermKind = iota + 1
	// TermPrefix indexes the prefixes of one to four characters, so that a wildcard's literal prefix needs only one
	// term.
	TermPrefix
	// TermDate indexes a date's year, month and day, so that a range needs only a few terms.
	TermDate
	// TermWords indexes each word of folded free text.
	TermWords
)
