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

// contentType is the type of request and response bodies.
const contentType = "application/json"

// Operation is one of the service's operations.
type Operation uint8

// The operations.
const (
	// OpPseudonymise: POST /pseudonymise.
	OpPseudonymise Operation = iota + 1
	// OpReidentify: POST /reidentify.
	OpReidentify
)

// The limits of a request. Re-identification has a lower one, because its pseudonyms are stored.
const (
	maxPseudonymised = 10_000
	maxReidentified  = 1_000
	maxPurposeBytes  = 500
)

// errorCodes holds the error codes of the R4 services.
var errorCodes = fhir.SpineCodes

// scope returns the scope that the operation requires in a domain.
func (op Operation) scope(domain string) string {
	if op == OpReidentify {
		return "deid:reidentify:" + domain
	}
	return "deid:pseudonymise:" + domain
}

// Allow returns an error if the caller is a patient, or lacks the scope for the operation and the domain.
func Allow(op Operation, domain string, caller access.Caller) error {
	known := op == OpPseudonymise || op == OpReidentify
	if known && caller.Mode != "" && caller.Mode != access.Patient && slices.Contains(caller.Scopes, op.scope(domain)) {
		return nil
	}
	return errorCodes.Forbidden("The permission " + op.scope(domain) + " is required")
}

// Request is the body of either operation.
type Request struct {
	Domain  string
	Type    Type
	Values  []string
	Purpose string
}

// ParseRequest parses a body. It does not check that the domain exists.
func ParseRequest(op Operation, body []byte) (Request, error) {
	sent, err := fhir.ParseJSON(body)
	if err != nil {
		return Request{}, errorCodes.Malformed(err)
	}
	q := Request{Domain: sent.Get("domain").Str(), Type: Type(sent.Get("type").Str()), Purpose: sent.Get("purpose").Str()}
	if purpose := sent.Get("purpose"); purpose != nil && (purpose.Kind != fhir.KindString || len(q.Purpose) > maxPurposeBytes) {
		return Request{}, errorCodes.BadValue("The purpose is a text of at most 500 bytes")
	}
	if !isDomain(q.Domain) {
		return Request{}, unknownDomain()
	}
	if !slices.Contains(types(), q.Type) {
		var names []string
		for _, t := range types() {
			names = append(names, string(t))
		}
		return Request{}, errorCodes.BadValue("The type must be one of " + strings.Join(names, ", "))
	}
	most := maxPseudonymised
	if op == OpReidentify {
		most = maxReidentified
	}
	values := sent.Get("values")
	if values == nil || values.Kind != fhir.KindArray || len(values.Items) > most {
		return Request{}, errorCodes.BadValue(fmt.Sprintf("The values are a list of at most %d texts", most))
	}
	q.Values = make([]string, len(values.Items))
	for i, v := range values.Items {
		if v.Kind != fhir.KindString {
			return Request{}, errorCodes.BadValue(fmt.Sprintf("Value %d is no text", i))
		}
		q.Values[i] = v.Text
	}
	return q, nil
}

// unknownDomain returns the 400 error for a domain that does not exist.
func unknownDomain() *fhir.Issue { return errorCodes.BadValue("The domain is unknown") }

// Numbers returns the NHS number that each value stands for, or nil if the type has none. A person ID is the NHS number of
// a patient who has one, and any other gets "".
func (q Request) Numbers() ([]fhir.Number, error) {
	if q.Type != NHSNumber && q.Type != PersonID {
		return nil, nil
	}
	numbers := make([]fhir.Number, len(q.Values))
	for i, value := range q.Values {
		if q.Type == PersonID {
			value = strings.TrimSpace(value)
		}
		n, ok := fhir.ParseNumber(value)
		if ok {
			numbers[i] = n
		} else if q.Type == NHSNumber {
			return nil, q.invalid(i)
		}
	}
	return numbers, nil
}

// invalid returns the 400 error for the value at index i. It does not quote the value, which is personal data.
func (q Request) invalid(i int) *fhir.Issue {
	if q.Type == NHSNumber {
		issue := errorCodes.InvalidNumber()
		issue.Diagnostics = fmt.Sprintf("Value %d is no valid NHS number", i)
		return issue
	}
	return errorCodes.BadValue(fmt.Sprintf("Value %d is no %s", i, q.Type))
}

// Pseudonymise returns the response to POST /pseudonymise, in the order of the values. The places that are set in
// withheld get null, so that a client can still pair the response with its rows.
func Pseudonymise(d *Domain, q Request, withheld map[int]bool) (fhir.Response, error) {
	body := append(make([]byte, 0, 16+64*len(q.Values)), `{"values":[`...)
	for i, value := range q.Values {
		if i > 0 {
			body = append(body, ',')
		}
		if withheld[i] {
			body = append(body, "null"...)
			continue
		}
		made, ok := d.AppendPseudonym(append(body, '"'), q.Type, value)
		if !ok {
			return fhir.Response{}, q.invalid(i)
		}
		body = append(made, '"')
	}
	return fhir.Response{Status: 200, ContentType: contentType, Body: append(body, ']', '}')}, nil
}

// Reidentify returns the response to POST /reidentify. It must not be sent until [Audit] has been committed.
func Reidentify(d *Domain, q Request) (fhir.Response, error) {
	values := make([]string, len(q.Values))
	for i, pseudonym := range q.Values {
		value, ok := d.Reidentify(q.Type, pseudonym)
		if !ok {
			return fhir.Response{}, errorCodes.BadValue(fmt.Sprintf("Value %d is no pseudonym of this domain and type", i))
		}
		values[i] = value
	}
	body, err := json.Marshal(map[string][]string{"values": values})
	return fhir.Response{Status: 200, ContentType: contentType, Body: body}, err
}

// AuditSubject returns the subject that stores a domain's re-identifications.
func AuditSubject(domain string) record.Subject { return record.Subject("pseudonyms/" + domain) }

// auditRecord is the stored record of a re-identification. It has the pseudonyms, but never their values.
type auditRecord struct {
	Time         time.Time `json:"time"`
	Application  string    `json:"application"`
	User         string    `json:"user,omitempty"`
	Organisation string    `json:"organisation,omitempty"`
	Type         Type      `json:"type"`
	Purpose      string    `json:"purpose,omitempty"`
	Pseudonyms   []string  `json:"pseudonyms"`
}

// Audit records a re-identification.
func Audit(tx *txn.Tx, q Request, caller access.Caller, request record.RequestID, now time.Time) error {
	body, err := json.Marshal(auditRecord{now.UTC(), caller.Application, caller.User, caller.Organisation, q.Type, q.Purpose, q.Values})
	subject := AuditSubject(q.Domain)
	tx.Append(record.Key{Subject: subject, Table: record.Reidentifications}, body)
	tx.SetOutcome(request, record.Outcome{Status: 200, Subject: subject})
	return err
}
