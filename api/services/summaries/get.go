package summaries

import (
	"bytes"
	"fmt"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Selection is a validated GET /Bundle.
type Selection struct {
	Number fhir.Number
	// ID is the identifier of the Bundle, in upper case as it is stored.
	ID string
}

// ParseGet parses the two parameters of GET /Bundle, each of which must occur once. A malformed identifier is accepted,
// and matches nothing.
func ParseGet(parameters map[string][]string) (Selection, error) {
	const id, subject = "composition.identifier", "composition.subject:Patient.identifier"
	for _, name := range [...]string{id, subject} {
		if value, _ := parameter(parameters, name); value == "" {
			return Selection{}, missingValue(name)
		}
	}
	value, _ := parameter(parameters, subject)
	n, ok := systemAndNumber(value)
	if !ok {
		return Selection{}, InvalidValue(value, subject)
	}
	value, _ = parameter(parameters, id)
	if len(parameters[id]) > 1 {
		return Selection{}, InvalidValue(value, id)
	}
	return Selection{Number: n, ID: strings.ToUpper(value)}, nil
}

// Get returns the response to GET /Bundle: the current summary if the identifier matches, and otherwise an empty
// searchset. f must come from r.
func Get(r record.Reader, f Latest, s Selection, responseID string) (fhir.Response, error) {
	if f.Current == "" || f.Current != s.ID {
		return emptySearchset(responseID), nil
	}
	return f.summary(r, s.Number)
}

// LocatorResponse returns the current summary for the locator, or an empty searchset. f must come from r.
func LocatorResponse(r record.Reader, f Latest, n fhir.Number) (fhir.Response, error) {
	if f.Current == "" {
		return emptySearchset(""), nil
	}
	return f.summary(r, n)
}

// DeniedResponse converts a denial to an OperationOutcome, so that the locator can still return the patient's other records.
func DeniedResponse(refusal *fhir.Issue) fhir.Response {
	return fhir.Response{Status: refusal.Status, Body: fhir.OutcomeJSON(refusal)}
}

// summary returns the stored summary. After a merge it substitutes the requested NHS number n, because a client would
// take a summary with another number for another patient's.
func (f Latest) summary(r record.Reader, n fhir.Number) (fhir.Response, error) {
	return f.summaryAt(r, summaryKey(f.number), n)
}

// summaryAt is like summary for the body with the given key.
func (f Latest) summaryAt(r record.Reader, key record.Key, n fhir.Number) (fhir.Response, error) {
	rec, found, err := r.Get(key)
	if err == nil && !found {
		err = fmt.Errorf("%w: the current summary is missing", txn.ErrCorrupt)
	}
	body := completeInstants(rec.Body)
	if n != f.number {
		body = bytes.ReplaceAll(body, identifying(f.number), identifying(n))
	}
	return fhir.Response{Status: 200, Body: body}, err
}

// identifying returns an NHS number as it appears in a stored Identifier.
func identifying(n fhir.Number) []byte { return []byte(`"value":"` + string(n) + `"`) }
