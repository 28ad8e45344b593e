package index

// Op says how a criterion compares.
type Op uint8

// The comparisons. All work on folded values, byte by byte.
const (
	// Equal: the field has one of Values.
	Equal Op = iota + 1
	// Prefix: a value of the field starts with one of Values.
	Prefix
	// Range: a value v of the field has Values[0] <= v <= Values[1]; an empty bound is
	// open. Dates are YYYYMMDD, so that text order is date order.
	Range
	// Wildcard: a value of the field fits one of the patterns in Values, where * stands
	// for any run of characters and ? for exactly one. A pattern starts with a literal.
	Wildcard
	// Words: the field's text holds every word of Values[0].
	Words
	// Near: a word of the field's text is one of Values, but for Criterion.Edits mistakes of
	// typing (see Edits).
	Near
	// Start: a word of the field's text starts with one of Values.
	Start
)

// Criterion is one condition on a document: any of Fields, by Op, any of Values.
type Criterion struct {
	Fields []Field
	Op     Op
	Values []string
	// Edits is for Near: 0, 1 or 2.
	Edits int
	// Or, unless it is empty, stands in place of all that is above: any of these criteria holds.
	// Only the engine finds by it.
	Or []Criterion
}

// Match is a document that Query.Check let through.
type Match struct {
	// Of is the subject that the hit stands for. It is not always the document's own: a
	// superseded number stands for the one that is retained.
	Of string
	// Score is over 0 and at most 1, where 1 is a match of everything that was asked.
	Score float64
}

// Query asks for the documents for which at least one conjunction of Any holds
// and which Check lets through.
//
// Any is what finds candidates and may be wider than what is wanted; Check is
// exact and is called on the document as it is at the visible index. Both are
// pure, so that the same query gives the same answer from a posting, from bleve
// and from the queue of what bleve has not yet indexed.
type Query struct {
	Profile *Profile
	Any     [][]Criterion
	// Narrow finds less than Any does, and with the engine alone: conjunctions of which one holds
	// for every document that fits Any and that Check lets through. A search turns to them where
	// the postings that serve Any have too many candidates; nil where nothing is narrower.
	Narrow [][]Criterion
	Check  func(Document) (Match, bool)
	// Certain: Any is one Equal criterion on a field with TermExact, and Check lets through all that fits it. So what bleve finds
	// need not be read.
	Certain bool
	// Owner, unless it is nil, says what a hit stands for, in place of what Check returns.
	Owner *Owner
	// In, unless it is empty, is a subject: only its shard is searched.
	In string
	// Limit is how many distinct matches are wanted; a search stops when it has one more.
	Limit int
	// Passed, unless it is 0, is how many postings the search may pass by before it is too broad, where that is fewer than
	// a node allows.
	Passed int
	// Name and Args are what another node makes the same query from: the QueryMaker of
	// that Name, given Args. A Check is code and cannot travel, and a node holds some
	// shards only. Empty: the query cannot leave the node.
	Name string
	Args []byte
}

// Owner is for documents that do not say whether their subject may be found. It is asked once for each subject that has a hit.
type Owner struct {
	// Table has the subject's own record.
	Table uint8
	// Unusual is a field whose postings have the subject as their value. Once Backfill is done, a record without one is not read:
	// Match has to make the same of it as of none.
	Unusual  uint16
	Backfill string
	// Match is given the attributes of that record; nil where there is none.
	Match func(subject string, attributes []byte) Match
}

// QueryMaker makes the query that another node's Query.Args stand for: with the same
// Any, Limit and verdicts of Check. It neither keeps nor changes args. Nodes may run
// different builds, so a form of args that changes gets another Name, and an error is
// returned for whatever the maker would not have made itself.
type QueryMaker func(args []byte) (*Query, error)

// Matches reports whether some conjunction of q.Any holds for the document.
// It does not call Check.
func (q *Query) Matches(d Document) bool {
conjunctions:
	for _, all := range q.Any {
		for i := range all {
			if !all[i].matches(d) {
				continue conjunctions
			}
		}
		return true
	}
	return false
}
