package pointers

import (
	"strings"

	"vertebra/api/fhir"
)

// The systems of this service's codes (contract 2.6, 2.10).
const (
	errorSystem   = "https://fhir.nhs.uk/ValueSet/Spine-ErrorOrWarningCode-1"
	successSystem = "https://fhir.nhs.uk/ValueSet/NRL-ResponseCode"
)

// Code is a code of the service's error catalogue.
type Code string

// The error codes of contract 2.10.
const (
	CodeAccessDenied         Code = "ACCESS DENIED"
	CodeInvalidResource      Code = "INVALID_RESOURCE"
	CodeNoRecordFound        Code = "NO_RECORD_FOUND"
	CodeInvalidNHSNumber     Code = "INVALID_NHS_NUMBER"
	CodeInvalidCodeSystem    Code = "INVALID_CODE_SYSTEM"
	CodeInternalError        Code = "INTERNAL_SERVER_ERROR"
	CodeBadRequest           Code = "BAD_REQUEST"
	CodeAuthorCredentials    Code = "AUTHOR_CREDENTIALS_ERROR"
	CodeDuplicateRejected    Code = "DUPLICATE_REJECTED"
	CodeInvalidParameter     Code = "INVALID_PARAMETER"
	CodeNotWellFormed        Code = "MESSAGE_NOT_WELL_FORMED"
	CodeInvalidHeader        Code = "MISSING_OR_INVALID_HEADER"
	CodeInvalidIdentifierSys Code = "INVALID_IDENTIFIER_SYSTEM"
	CodeInvalidCodeValue     Code = "INVALID_CODE_VALUE"
	CodeInvalidIdentifier    Code = "INVALID_IDENTIFIER_VALUE"
)

// display is the text beside a code.
func (c Code) display() string {
	switch c {
	case CodeAccessDenied:
		return "Access has been denied to process this request"
	case CodeInvalidResource:
		return "Invalid validation of resource"
	case CodeNoRecordFound:
		return "No record found"
	case CodeInvalidNHSNumber:
		return "Invalid NHS number"
	case CodeInvalidCodeSystem:
		return "Invalid code system"
	case CodeBadRequest:
		return "Bad request"
	case CodeAuthorCredentials:
		return "Author credentials error"
	case CodeDuplicateRejected:
		return "Create would lead to creation of a duplicate resource"
	case CodeInvalidParameter:
		return "Invalid parameter"
	case CodeNotWellFormed:
		return "Message not well formed"
	case CodeInvalidHeader:
		return "There is a required header missing or invalid"
	case CodeInvalidIdentifierSys:
		return "Invalid identifier system"
	case CodeInvalidCodeValue:
		return "Invalid code value"
	case CodeInvalidIdentifier:
		return "Invalid identifier value"
	}
	return "Unexpected internal server error"
}

// Refusal is the error of every rule of this service: what the client is told, as
// one or more issues of one OperationOutcome.
type Refusal struct {
	// Issues are in the order in which they are reported; all have the status of the first.
	Issues []*fhir.Issue
}

// Error implements error with the codes, which may be logged.
func (r *Refusal) Error() string {
	codes := make([]string, len(r.Issues))
	for i, issue := range r.Issues {
		codes[i] = issue.Error()
	}
	return strings.Join(codes, ", ")
}

// Unwrap returns the first issue, for who can answer with one only.
func (r *Refusal) Unwrap() error {
	if len(r.Issues) == 0 {
		return nil
	}
	return r.Issues[0]
}

// Status is the HTTP status of the answer.
func (r *Refusal) Status() int {
	if len(r.Issues) == 0 {
		return 500
	}
	return r.Issues[0].Status
}

// JSON is the OperationOutcome.
func (r *Refusal) JSON() []byte { return fhir.OutcomesJSON(r.Issues...) }

// refuse returns a refusal of one issue. kind is issue.code.
func refuse(status int, kind string, code Code, diagnostics string, expression ...string) *Refusal {
	return &Refusal{Issues: []*fhir.Issue{newIssue(status, kind, code, diagnostics, expression...)}}
}

// NumberInvalidated is the refusal of a pointer for a number that is nobody's any more.
func NumberInvalidated() error {
	return refuse(400, "invalid", CodeInvalidNHSNumber, "The NHS number of the provided DocumentReference is invalid", "subject.identifier.value")
}

func newIssue(status int, kind string, code Code, diagnostics string, expression ...string) *fhir.Issue {
	return &fhir.Issue{
		Status: status, Severity: "error", Type: kind,
		Coding:      fhir.Coding{System: errorSystem, Code: string(code), Display: code.display()},
		Diagnostics: diagnostics, Expression: expression,
	}
}

// badRequest is 400 BAD_REQUEST.
func badRequest(diagnostics string, expression ...string) *Refusal {
	return refuse(400, "invalid", CodeBadRequest, diagnostics, expression...)
}

// notMine is 403: the pointer, or its type, is none of the organisation's.
func notMine(diagnostics string, expression ...string) *Refusal {
	return refuse(403, "forbidden", CodeAuthorCredentials, diagnostics, expression...)
}

// notFound is 404.
func notFound() *Refusal {
	return refuse(404, "not-found", CodeNoRecordFound, "The requested DocumentReference could not be found")
}

// maxQuotedBytes bounds what an answer repeats of a request.
const maxQuotedBytes = 256

// quoted is a value as an answer repeats it: clipped at a character, and None where
// there is none, as the public service's Python writes it.
func quoted(v *fhir.Value) string {
	if v == nil || v.Kind == fhir.KindNull {
		return "None"
	}
	s := v.Text
	if len(s) <= maxQuotedBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxQuotedBytes], "") + "..."
}

// result is what a good write is answered with.
type result byte

// The results. They are kept with the outcomes of requests: never renumbered.
const (
	created    result = 'C'
	superseded result = 'S'
	updated    result = 'U'
	deleted    result = 'D'
)

// answer is the OperationOutcome of a result, with the Location of what was created.
func (r result) answer(id ID) fhir.Answer {
	issue := fhir.Issue{Status: 201, Severity: "information", Type: "informational", Coding: fhir.Coding{System: successSystem}}
	switch r {
	case created:
		issue.Coding.Code, issue.Coding.Display = "RESOURCE_CREATED", "Resource created"
		issue.Diagnostics = "The document has been created"
	case superseded:
		issue.Coding.Code, issue.Coding.Display = "RESOURCE_SUPERSEDED", "Resource created and resource(s) deleted"
		issue.Diagnostics = "The document has been superseded by a new version"
	case updated:
		issue.Status, issue.Coding.Code, issue.Coding.Display = 200, "RESOURCE_UPDATED", "Resource updated"
		issue.Diagnostics = "The DocumentReference has been updated"
	default:
		issue.Status, issue.Coding.Code, issue.Coding.Display = 200, "RESOURCE_DELETED", "Resource deleted"
		issue.Diagnostics = "The requested DocumentReference has been deleted"
	}
	answer := fhir.Answer{Status: issue.Status, Body: fhir.OutcomeJSON(&issue)}
	if issue.Status == 201 {
		answer.Header = map[string]string{"Location": "/producer/FHIR/R4/DocumentReference/" + string(id)}
	}
	return answer
}
