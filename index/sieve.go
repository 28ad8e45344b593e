package index

// Sketch is a fixed-size summary of a document, from which a few instructions can tell that it does not match a query.
// Profile.Sketch defines its bits. Sketches exist only in memory, so a release may change them freely.
type Sketch = [4]uint64

// Sieve finds a query's candidates among the thousands of documents that share one posting value, such as a birth date.
type Sieve struct {
	// MayMatch must accept the sketch of every document that satisfies Query.Any and Query.Check. It is pure.
	MayMatch func(*Sketch) bool
	// If set, MayMatchExcerpt must accept the nonempty excerpt of every such document too. It may be much slower than
	// MayMatch, and saves reading the documents that it rejects.
	MayMatchExcerpt func(excerpt []byte) bool
	// If Value is set, every matching document has a posting with this value in the covering composite Field.
	Field uint16
	Value string
}
