package pointers

import (
	"strings"

	"vertebra/api/fhir"
)

// The code systems of errors and results.
const (
	errorSystem   = "https://fhir.nhs.uk/ValueSet/Spine-ErrorOrWarningCode-1"
	successSystem = "https://fhir.nhs.uk/ValueSet/NRL-ResponseCode"
)

// Code is an error code of the record locator.
type Code string

// The error codes.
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
	CodeBeingIndexed         Code = "POINTERS_ARE_BEING_INDEXED"
)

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
	case CodeBeingIndexed:
		return "Pointers are being indexed"
	}
	return "Unexpected internal server error"
}

// RequestError is a client error, which is returned as an OperationOutcome with one or more issues.
type RequestError struct {
	// Issues are in the order in which they are reported; all have the status of the first.
	Issues []*fhir.Issue
}

// Error returns only the error codes, so it is safe to log.
func (r *RequestError) Error() string {
	codes := make([]string, len(r.Issues))
	for i, issue := range r.Issues {
		codes[i] = issue.Error()
	}
	return strings.Join(codes, ", ")
}

// Unwrap returns the first issue.
func (r *RequestError) Unwrap() error {
	if len(r.Issues) == 0 {
		return nil
	}
	return r.Issues[0]
}

// Status returns the HTTP status of the response.
func (r *RequestError) Status() int {
	if len(r.Issues) == 0 {
		return 500
	}
	return r.Issues[0].Status
}

// JSON returns the OperationOutcome.
func (r *RequestError) JSON() []byte { return fhir.OutcomesJSON(r.Issues...) }

// reject returns an error with one issue, whose issue.code is kind.
func reject(status int, kind string, code Code, diagnostics string, expression ...string) *RequestError {
	return &RequestError{Issues: []*fhir.Issue{newIssue(status, kind, code, diagnostics, expression...)}}
}

// numberInvalidated returns the error for a pointer whose NHS number has been invalidated.
func numberInvalidated() error {
	return reject(400, "invalid", CodeInvalidNHSNumber, "The NHS number of the provided DocumentReference is invalid", "subject.identifier.value")
}

func newIssue(status int, kind string, code Code, diagnostics string, expression ...string) *fhir.Issue {
	return &fhir.Issue{
		Status: status, Severity: "error", Type: kind,
		Coding:      fhir.Coding{System: errorSystem, Code: string(code), Display: code.display()},
		Diagnostics: diagnostics, Expression: expression,
	}
}

func badRequest(diagnostics string, expression ...string) *RequestError {
	return reject(400, "invalid", CodeBadRequest, diagnostics, expression...)
}

// notPermitted returns the 403 error for another organisation's pointer, or for a type that is not permitted.
func notPermitted(diagnostics string, expression ...string) *RequestError {
	return reject(403, "forbidden", CodeAuthorCredentials, diagnostics, expression...)
}

func notFound() *RequestError {
	return reject(404, "not-found", CodeNoRecordFound, "The requested DocumentReference could not be found")
}

// maxQuotedBytes limits the request text that an error message quotes.
const maxQuotedBytes = 256

// quoted formats a value for an error message, truncating it if necessary. A missing value is "None", as in the
// national service.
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

// result identifies the response to a successful write.
type result byte

// These values are stored in request outcomes, and must not change.
const (
	created    result = 'C'
	superseded result = 'S'
	updated    result = 'U'
	deleted    result = 'D'
)

// response returns the OperationOutcome for a result, with a Location header if a pointer was created.
func (r result) response(id ID) fhir.Response {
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
	resp := fhir.Response{Status: issue.Status, Body: fhir.OutcomeJSON(&issue)}
	if issue.Status == 201 {
		resp.Header = map[string]string{"Location": "/producer/FHIR/R4/DocumentReference/" + string(id)}
	}
	return resp
}

// idInUse returns the error for an ID that has a pointer. The national service gives no diagnostics.
func idInUse() *RequestError { return reject(409, "conflict", CodeDuplicateRejected, "") }

// needsGrant adds the detail that the requester lacks a grant. types must not come from a stored pointer, whose type is
// a fact about the patient.
func (r *RequestError) needsGrant(q Requester, types string) *RequestError {
	r.Issues[0].Detail = "the application needs a grant of " + types + " for the organisation " + q.Organisation() +
		" (vertebra access permission)"
	return r
}
