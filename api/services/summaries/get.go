package summaries

import (
	"bytes"
	"fmt"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Selection is a GET /Bundle: which summary of whom.
type Selection struct {
	Number fhir.Number
	// ID is the identifier of the Bundle, in upper case as it is stored.
	ID string
}

// ParseGet reads the parameters of GET /Bundle. Both are needed, once. An identifier that is
// no UUID is one that nobody has.
func ParseGet(parameters map[string][]string) (Selection, error) {
	const id, subject = "composition.identifier", "composition.subject:Patient.identifier"
	for _, name := range [...]string{id, subject} {
		if value, _ := parameter(parameters, name); value == "" {
			return Selection{}, MissingValue(name)
		}
	}
	value, _ := parameter(parameters, subject)
	n, ok := systemAndNumber(value)
	if !ok {
		return Selection{}, InvalidValue(value, subject)
	}
	if value, _ = parameter(parameters, id); len(parameters[id]) > 1 {
		return Selection{}, InvalidValue(value, id)
	}
	return Selection{Number: n, ID: strings.ToUpper(value)}, nil
}

// Get answers GET /Bundle: the stored bytes of the current summary, which was found in r. An
// identifier that is not the current one's, be it replaced, another's or nobody's, finds nothing.
func Get(r record.Reader, f Found, s Selection, answerID string) (fhir.Answer, error) {
	if f.Current == "" || f.Current != s.ID {
		return nothing(answerID), nil
	}
	return f.summary(r, s.Number)
}

// Held answers what is held of a person for a read of everything: the current summary, which
// was found in r, or a Bundle without entries where there is none. n is the person's number.
func Held(r record.Reader, f Found, n fhir.Number) (fhir.Answer, error) {
	if f.Current == "" {
		return nothing(""), nil
	}
	return f.summary(r, n)
}

// Withheld is the answer in a read of everything where the summary is refused, by the person or
// to the caller: an OperationOutcome and no error, since it must not hide the rest.
func Withheld(refusal *fhir.Issue) fhir.Answer {
	return fhir.Answer{Status: refusal.Status, Body: fhir.OutcomeJSON(refusal)}
}

// summary is the summary that the state says there is. It names its patient by the number
// that the answer is about: whoever asks for one and gets another has to take it for somebody else's.
func (f Found) summary(r record.Reader, n fhir.Number) (fhir.Answer, error) {
	rec, found, err := r.Get(summaryKey(f.number))
	if err == nil && !found {
		err = fmt.Errorf("%w: the current summary is missing", txn.ErrCorrupt)
	}
	body := rec.Body
	if n != f.number {
		body = bytes.ReplaceAll(body, identifying(f.number), identifying(n))
	}
	return fhir.Answer{Status: 200, Body: body}, err
}

// identifying is how an identifier names a number in JSON of package fhir.
func identifying(n fhir.Number) []byte { return []byte(`"value":"` + string(n) + `"`) }
