package index

import "cmp"

// Profile declares what one kind of record is found by. A service fills one in
// as a value; everything else in this package is written once for all of them.
type Profile struct {
	// Number tells profiles apart in the search index of a node; on disk.
	Number uint8
	// Name is for people and metrics.
	Name string
	// Composites are the look-ups designed in advance, each a posting list.
	Composites []Composite
	// Terms are what bleve indexes of a document.
	Terms []Term
	// Made is the cluster version that last changed how documents are made, or what terms they
	// have; 0 is the first. Documents from before are made again in the background. Until that is done
	// they are found by what they have, and so are those of nodes with an earlier build: a change adds
	// values beside those that earlier builds look for, and takes none away.
	Made int
	// Format is the version of documents that each node derives from records by itself. Raise it when the derivation
	// changes: Open then returns ErrOutdated for an existing index, and the node rebuilds the index.
	Format uint8
}

// Composite is a posting list over one or more fields: a key for every
// combination of the parts' values, in part order, so that equality on the
// leading parts and a prefix or range on the next one is one contiguous scan.
type Composite struct {
	// Number is the posting's field on disk: never reused, unique among all profiles.
	Number uint16
	Parts  []Part
	// Covers: the postings carry the document, which a search then need not read elsewhere.
	// That is for look-ups that many candidates come from, since each posting gets larger by it.
	Covers bool
	// Few: hardly any documents have the same value of the first part, so that a search over years that
	// names one takes this composite before those that more criteria narrow.
	Few bool
	// Since is the cluster version that brought the composite, from which on every node writes its
	// postings; 0 is the first. Documents from before get them in the background, and Query.Plan
	// does without the composite until all have them. So no two builds may differ in the composites
	// of one version.
	Since int
}

// Part is one field of a composite.
type Part struct {
	Field Field
	// First keeps only the first so many characters of a value; 0 keeps all.
	First int
}

// Term says how bleve indexes a field.
type Term struct {
	Field Field
	Kind  TermKind
	// As, unless it is 0, is the field whose terms these count as: a look-up of several fields is
	// one then, and a value that stands in two of them one term. What is found by it may have the
	// value in either.
	As Field
	// First, for TermExact, keeps only the first so many characters of a value, as Part.First does: terms
	// cost by how many different ones there are.
	First int
	// Since is the cluster version that brought the term, as Composite.Since.
	Since int
}

// field is the field that the term is kept under.
func (t Term) field() Field { return cmp.Or(t.As, t.Field) }

// TermKind is a way of making terms from a value.
type TermKind uint8

// The kinds of term.
const (
	// TermExact: the value itself.
	TermExact TermKind = iota + 1
	// TermStart: the first one to four characters, so that a wildcard's literal start is
	// one term and never expanded.
	TermStart
	// TermDate: coarse date terms, year, month and day, so that a range is a few terms.
	TermDate
	// TermWords: folded words of free text.
	TermWords
)
