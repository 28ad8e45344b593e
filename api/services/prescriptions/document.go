package prescriptions

import (
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// The fields of a prescription's search document. The numbers are stored, so never change or reuse one.
const (
	// fieldOf holds the NHS number, ID and date that form a [Candidate].
	fieldOf index.Field = 1
	// fieldNominated is the nominated pharmacy.
	fieldNominated index.Field = 2
	// fieldStatus is the four-digit status code of the current issue.
	fieldStatus index.Field = 3
	// fieldWritten is the prescription's date to the second, as dateForm.
	fieldWritten index.Field = 4
	// fieldPrescriber and fieldDispenser are organisations.
	fieldPrescriber index.Field = 5
	fieldDispenser  index.Field = 6
)

// dateForm is a time layout whose strings sort chronologically.
const dateForm = "20060102150405"

// profile declares the indexes of prescriptions. A search by patient needs none, because it is a single scan.
func profile() *index.Profile {
	return &index.Profile{Number: 30, Name: "prescriptions", Composites: []index.Composite{
		{Number: record.FieldPharmacyList, Parts: []index.Part{{Field: fieldNominated}, {Field: fieldStatus}, {Field: fieldWritten}}},
		{Number: 3001, Parts: []index.Part{{Field: fieldPrescriber}, {Field: fieldWritten}}},
		{Number: 3002, Parts: []index.Part{{Field: fieldDispenser}, {Field: fieldWritten}}},
		{Number: 3003, Parts: []index.Part{{Field: fieldPrescriber}, {Field: fieldDispenser}, {Field: fieldWritten}}},
		{Number: 3004, Parts: []index.Part{{Field: fieldPrescriber}, {Field: fieldStatus}}},
		{Number: 3005, Parts: []index.Part{{Field: fieldDispenser}, {Field: fieldStatus}}},
	}}
}

// separator joins the parts of fieldOf, none of which can contain it.
const separator = "|"

// Candidate is a search result. It may be out of date, so the release transaction checks it again.
type Candidate struct {
	Person record.Subject
	ID     ID
	// written orders candidates, oldest first.
	written string
}

// QueryReady names the query for a pharmacy's releasable prescriptions. Other nodes rebuild it with MakeReady.
const QueryReady = "prescriptions/ready"

// readyLimit limits the results of one search. It is small because every result is read, but leaves enough room above
// MaxNominated to find a suitable cut-off time quickly.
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
			return index.Match{Subject: strings.Clone(d.First(fieldOf)), Score: 1}, true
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

// documentOfHolder names the document that describes the pharmacy of a release. It outlives the release, because the
// response to a retried cancellation includes it.
func documentOfHolder(release string) string { return documentHolder + strings.ToLower(release) }
