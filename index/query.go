package index

// Op is the comparison operator of a [Criterion].
type Op uint8

// The comparisons. All work on folded values, byte by byte.
const (
	// Equal matches a value that is one of Values.
	Equal Op = iota + 1
	// Prefix matches a value that starts with one of Values.
	Prefix
	// Range matches a value v with Values[0] <= v <= Values[1]. An empty bound is unlimited. Dates are written
	// YYYYMMDD, so they sort as text.
	Range
	// Wildcard matches one of the patterns in Values, in which * matches any run of characters and ? exactly one.
	// Unless a pattern starts with a literal, it can only filter the postings that another criterion selects.
	Wildcard
	// Words matches text that contains every word of Values[0].
	Words
	// Near matches text with a word within Criterion.Edits edits of one of Values.
	Near
	// WordPrefix matches text with a word that starts with one of Values.
	WordPrefix
)

// Criterion is a condition on a document. It holds if any value of any of Fields matches Values under Op.
type Criterion struct {
	Fields []Field
	Op     Op
	Values []string
	// Edits is the maximum edit distance for Near: 0, 1 or 2.
	Edits int
	// Or, if not empty, replaces the other fields: the criterion holds if any of these does. Only the engine can use it
	// to find candidates.
	Or []Criterion
}

// Match describes a document accepted by Query.Check.
type Match struct {
	// Subject is the subject that the hit refers to. For a superseded NHS number, it is the surviving number.
	Subject string
	// Score is in (0, 1], where 1 means that every search term matched.
	Score float64
}

// Query selects the documents that satisfy at least one conjunction in Any and that Check accepts.
//
// Any finds the candidates and may be too broad. Check is exact, and receives the document at the visible index. Both
// are pure, so the result is the same whether a candidate came from a posting, from bleve or from the engine's queue.
type Query struct {
	Profile *Profile
	Any     [][]Criterion
	// Narrow, if set, is a more selective form of Any for the engine. Every document that satisfies Any and Check must
	// satisfy one of its conjunctions. A search switches to it when the scans for Any find too many candidates.
	Narrow [][]Criterion
	// Sieve, if set, rejects most candidates before Any and Check see them. Like Narrow, it never changes the result, and
	// is used only once all documents have the profile's DocumentVersion.
	Sieve *Sieve
	Check func(Document) (Match, bool)
	// Certain declares that Any is a single Equal criterion on a TermExact field and that Check accepts all its
	// matches, so bleve's results need not be verified.
	Certain bool
	// SubjectCheck, if set, derives each hit's Match from its subject's own record, overriding the one from Check.
	SubjectCheck *SubjectCheck
	// If set, Tally reduces the matches to totals on the nodes that find them. Set it with [Query.Tallied].
	Tally *Tally
	// Slots, if set, restricts the search to the shards that own one of these slots. Each is searched whole.
	Slots *SlotRange
	// AllowPartial lets the search leave out shards that have no leader, which its result then reports. Set it only if
	// a missing match is harmless.
	AllowPartial bool
	// Limit is the number of distinct matches wanted. The search stops at Limit+1.
	Limit int
	// MaxPostings, if nonzero, lowers the node's limit on the postings that a search may scan before it is rejected as too
	// broad.
	MaxPostings int
	// Name and Args let another node rebuild the query, since Check cannot be serialised: it calls the QueryMaker
	// registered under Name with Args. If Name is empty, the query can run only on local shards.
	Name string
	Args []byte
}

// SlotRange has the slots from Low to High, inclusive.
type SlotRange struct{ Low, High uint16 }

// SubjectCheck resolves hits whose documents do not show whether their subject may be disclosed. It is consulted once for each
// subject with a hit.
type SubjectCheck struct {
	// Table is the table that holds the subject's own record.
	Table uint8
	// ExceptionField is a posting field that lists the subjects needing special treatment. Once the named Backfill is
	// complete, only their records are read, so Match must treat any other record the same as a missing one.
	ExceptionField uint16
	Backfill       string
	// Match receives the attributes of the subject's record, or nil if there is none.
	Match func(subject string, attributes []byte) Match
}

// QueryMaker rebuilds a query from another node's Query.Args, with the same Any, Limit and Check results. It must not
// retain or modify args, and must reject args that it could not have produced. Nodes may run different releases, so a
// new encoding needs a new Query.Name.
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
