package deidentify

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// contentType is what the service's bodies are in.
const contentType = "application/json"

// Operation is one of the service's operations.
type Operation uint8

// The operations (contract section 5).
const (
	// OpPseudonymise: POST /pseudonymise.
	OpPseudonymise Operation = iota + 1
	// OpReidentify: POST /reidentify.
	OpReidentify
)

// Bounds of a request. A re-identification is written down with its pseudonyms.
const (
	maxPseudonymised = 10_000
	maxReidentified  = 1_000
	maxPurposeBytes  = 500
)

// words are those of the R4 services.
var words = fhir.SpineWords

// scope is the permission that an operation needs in a domain.
func (op Operation) scope(domain string) string {
	if op == OpReidentify {
		return "deid:reidentify:" + domain
	}
	return "deid:pseudonymise:" + domain
}

// Allow reports, as an error, that the caller may not use the operation in the domain:
// whoever has the permission for both may, but a patient, whose token is for one's own
// record.
func Allow(op Operation, domain string, caller access.Caller) error {
	known := op == OpPseudonymise || op == OpReidentify
	if known && caller.Mode != "" && caller.Mode != access.Patient && slices.Contains(caller.Scopes, op.scope(domain)) {
		return nil
	}
	return words.Forbidden("The permission " + op.scope(domain) + " is required")
}

// Request is the body of either operation.
type Request struct {
	Domain  string
	Type    Type
	Values  []string
	Purpose string
}

// ParseRequest reads a body. Whether there is such a domain is asked with UnknownDomain.
func ParseRequest(op Operation, body []byte) (Request, error) {
	sent, err := fhir.ParseJSON(body)
	if err != nil {
		return Request{}, words.Malformed(err)
	}
	q := Request{Domain: sent.Get("domain").Str(), Type: Type(sent.Get("type").Str()), Purpose: sent.Get("purpose").Str()}
	if purpose := sent.Get("purpose"); purpose != nil && (purpose.Kind != fhir.KindString || len(q.Purpose) > maxPurposeBytes) {
		return Request{}, words.BadValue("The purpose is a text of at most 500 bytes")
	}
	if !IsDomain(q.Domain) {
		return Request{}, UnknownDomain()
	}
	if !slices.Contains(types(), q.Type) {
		var names []string
		for _, t := range types() {
			names = append(names, string(t))
		}
		return Request{}, words.BadValue("The type must be one of " + strings.Join(names, ", "))
	}
	most := maxPseudonymised
	if op == OpReidentify {
		most = maxReidentified
	}
	values := sent.Get("values")
	if values == nil || values.Kind != fhir.KindArray || len(values.Items) > most {
		return Request{}, words.BadValue(fmt.Sprintf("The values are a list of at most %d texts", most))
	}
	q.Values = make([]string, len(values.Items))
	for i, v := range values.Items {
		if v.Kind != fhir.KindString {
			return Request{}, words.BadValue(fmt.Sprintf("Value %d is no text", i))
		}
		q.Values[i] = v.Text
	}
	return q, nil
}

// UnknownDomain: 400, there is no such domain.
func UnknownDomain() *fhir.Issue { return words.BadValue("The domain is unknown") }

// IsRelease reports whether the request is a release for research or planning, from which
// those who opted out are taken first.
func (q Request) IsRelease() bool {
	purpose := strings.ToLower(q.Purpose)
	return strings.Contains(purpose, "research") || strings.Contains(purpose, "planning")
}

// Numbers are the values as NHS numbers, none for other types; an issue for a value
// that is none.
func (q Request) Numbers() ([]fhir.Number, error) {
	if q.Type != NHSNumber {
		return nil, nil
	}
	numbers := make([]fhir.Number, len(q.Values))
	for i, value := range q.Values {
		n, ok := fhir.ParseNumber(value)
		if !ok {
			return nil, q.invalid(i)
		}
		numbers[i] = n
	}
	return numbers, nil
}

// Without returns the request without the values of those who opted out.
func (q Request) Without(optedOut []bool) Request {
	kept := make([]string, 0, len(q.Values))
	for i, value := range q.Values {
		if !optedOut[i] {
			kept = append(kept, value)
		}
	}
	q.Values = kept
	return q
}

// invalid is 400 for the value at index i, which is not repeated: it identifies.
func (q Request) invalid(i int) *fhir.Issue {
	if q.Type == NHSNumber {
		issue := words.InvalidNumber()
		issue.Diagnostics = fmt.Sprintf("Value %d is no valid NHS number", i)
		return issue
	}
	return words.BadValue(fmt.Sprintf("Value %d is no %s", i, q.Type))
}

// Pseudonymise answers POST /pseudonymise: the pseudonyms in the order of the values.
func Pseudonymise(d *Domain, q Request) (fhir.Answer, error) {
	body := append(make([]byte, 0, 16+64*len(q.Values)), `{"values":[`...)
	for i, value := range q.Values {
		if i > 0 {
			body = append(body, ',')
		}
		made, ok := d.AppendPseudonym(append(body, '"'), q.Type, value)
		if !ok {
			return fhir.Answer{}, q.invalid(i)
		}
		body = append(made, '"')
	}
	return fhir.Answer{Status: 200, ContentType: contentType, Body: append(body, ']', '}')}, nil
}

// Reidentify answers POST /reidentify: the values in the order of the pseudonyms. It may
// be sent only once Audit's mutation is made.
func Reidentify(d *Domain, q Request) (fhir.Answer, error) {
	values := make([]string, len(q.Values))
	for i, pseudonym := range q.Values {
		value, ok := d.Reidentify(q.Type, pseudonym)
		if !ok {
			return fhir.Answer{}, words.BadValue(fmt.Sprintf("Value %d is no pseudonym of this domain and type", i))
		}
		values[i] = value
	}
	body, err := json.Marshal(map[string][]string{"values": values})
	return fhir.Answer{Status: 200, ContentType: contentType, Body: body}, err
}

// AuditSubject is where the re-identifications of a domain are written down.
func AuditSubject(domain string) record.Subject { return record.Subject("pseudonyms/" + domain) }

// audited is what is written down: who turned what back, and why. It has the pseudonyms
// and never what they stand for.
type audited struct {
	Time         time.Time `json:"time"`
	Application  string    `json:"application"`
	User         string    `json:"user,omitempty"`
	Organisation string    `json:"organisation,omitempty"`
	Type         Type      `json:"type"`
	Purpose      string    `json:"purpose,omitempty"`
	Pseudonyms   []string  `json:"pseudonyms"`
}

// Audit is the record of a re-identification. request is what a retry is known by.
func Audit(tx *txn.Tx, q Request, caller access.Caller, request record.RequestID, now time.Time) error {
	body, err := json.Marshal(audited{now.UTC(), caller.Application, caller.User, caller.Organisation, q.Type, q.Purpose, q.Values})
	subject := AuditSubject(q.Domain)
	tx.Append(record.Key{Subject: subject, Table: record.Reidentifications}, body)
	tx.SetOutcome(request, record.Outcome{Status: 200, Subject: subject})
	return err
}
