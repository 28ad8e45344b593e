package prescriptions

import (
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// The fields of a prescription's search document. The numbers are on disk: never
// reused, never renumbered.
const (
	// fieldOf is what a hit stands for: NHS number, id and date, as Candidate reads it.
	fieldOf index.Field = 1
	// fieldNominated is the nominated pharmacy.
	fieldNominated index.Field = 2
	// fieldStatus is that of the current issue, in four digits.
	fieldStatus index.Field = 3
	// fieldWritten is the prescription's date to the second, as dateForm.
	fieldWritten index.Field = 4
	// fieldPrescriber and fieldDispenser are organisations.
	fieldPrescriber index.Field = 5
	fieldDispenser  index.Field = 6
)

// dateForm makes dates whose text order is their time order.
const dateForm = "20060102150405"

// profile declares what prescriptions are found by: the list of contract 2.12, less
// those that begin with the person, whose prescriptions are one scan, and the next
// activity, which is the timers'. Everything is answered from postings.
func profile() *index.Profile {
	return &index.Profile{Number: 30, Name: "prescriptions", Composites: []index.Composite{
		{Number: 3000, Parts: []index.Part{{Field: fieldNominated}, {Field: fieldStatus}, {Field: fieldWritten}}},
		{Number: 3001, Parts: []index.Part{{Field: fieldPrescriber}, {Field: fieldWritten}}},
		{Number: 3002, Parts: []index.Part{{Field: fieldDispenser}, {Field: fieldWritten}}},
		{Number: 3003, Parts: []index.Part{{Field: fieldPrescriber}, {Field: fieldDispenser}, {Field: fieldWritten}}},
		{Number: 3004, Parts: []index.Part{{Field: fieldPrescriber}, {Field: fieldStatus}}},
		{Number: 3005, Parts: []index.Part{{Field: fieldDispenser}, {Field: fieldStatus}}},
	}}
}

// separator stands between the parts of fieldOf: none of them holds it.
const separator = "|"

// Candidate is a prescription that a search has found. Whether it still is what was
// searched for is decided where its person is.
type Candidate struct {
	Person record.Subject
	ID     ID
	// written orders candidates, oldest first.
	written string
}

// QueryReady is the name of the query for what a pharmacy may release; MakeReady
// makes it on another node.
const QueryReady = "prescriptions/ready"

// readyLimit is how many candidates one search may find: enough that some time has between
// MaxNominated and so many of them, and no more, since all that is found is read.
const readyLimit = 3 * MaxNominated

func makeReady(pharmacy, until string) *index.Query {
	return &index.Query{
		Profile: profile(), Limit: readyLimit, Name: QueryReady, Args: []byte(pharmacy + separator + until),
		Any: [][]index.Criterion{{
			{Fields: []index.Field{fieldNominated}, Op: index.Equal, Values: []string{pharmacy}},
			{Fields: []index.Field{fieldStatus}, Op: index.Equal, Values: []string{ToBeDispensed.Code()}},
			{Fields: []index.Field{fieldWritten}, Op: index.Range, Values: []string{"", until}},
		}},
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Of: strings.Clone(d.First(fieldOf)), Score: 1}, true
		},
	}
}

// MakeReady is the index.QueryMaker of QueryReady.
func MakeReady(args []byte) (*index.Query, error) {
	pharmacy, until, ok := strings.Cut(string(args), separator)
	if _, err := time.Parse(dateForm, until); !ok || err != nil || pharmacy == "" {
		return nil, txn.ErrCorrupt
	}
	return makeReady(pharmacy, until), nil
}

// documentOfHolder is the name of the document that says to whom a release has given an
// issue. It is kept when the issue is given to another: who had it may be asked again.
func documentOfHolder(release string) string { return documentHolder + strings.ToLower(release) }
