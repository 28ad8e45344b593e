package immunisations

import (
	"strings"

	"github.com/google/uuid"

	"vertebra/api/fhir"
)

// errorSystem is the code system of the service's errors.
const errorSystem = "https://fhir.nhs.uk/Codesystem/http-error-codes"

// newIssue returns an issue whose code is its type in upper case.
func newIssue(status int, code, diagnostics string) *fhir.Issue {
	return &fhir.Issue{Status: status, Severity: "error", Type: code, Diagnostics: diagnostics,
		Coding: fhir.Coding{System: errorSystem, Code: strings.ToUpper(code)}}
}

func invalid(diagnostics string) error { return newIssue(400, "invalid", diagnostics) }

// invariant reports all faults of one stage of validation.
func invariant(faults ...string) error {
	return newIssue(400, "invariant", "Validation errors: "+strings.Join(faults, "; "))
}

func forbidden() *fhir.Issue { return newIssue(403, "forbidden", "Unauthorized request") }

// needsScope does not name the vaccine type, which may be that of a stored vaccination.
const needsScope = "an application needs the scope imms:TYPE.LETTERS, with the vaccine type and the letter of the " +
	"operation (C, R, U, D or S)"

// noPermissions returns the error for a caller that may use no vaccine type.
func noPermissions() error { return forbidden().WithDetail(needsScope) }

func forbiddenType() error {
	return newIssue(403, "forbidden", "Unauthorized request for vaccine type").WithDetail(needsScope)
}

func notFound(id string) error {
	return newIssue(404, "not-found", "Immunization resource does not exist. ID: "+id)
}

// outcome renders an issue as an OperationOutcome with an ID and a profile.
type outcome struct {
	*fhir.Issue
	id string
}

// Unwrap returns the issue.
func (o outcome) Unwrap() error { return o.Issue }

// JSON returns the OperationOutcome.
func (o outcome) JSON() []byte {
	const start = `{"resourceType":"OperationOutcome",`
	const meta = `"meta":{"profile":["https://simplifier.net/guide/UKCoreDevelopment2/ProfileUKCore-OperationOutcome"]},`
	return append([]byte(start+`"id":"`+o.id+`",`+meta), fhir.OutcomeJSON(o.Issue)[len(start):]...)
}

// translate translates a server error to the service's error format.
func translate(issue *fhir.Issue, unknown bool) error {
	switch {
	case issue.Coding.System == errorSystem:
	case issue.Status == 401:
		issue = newIssue(401, "expired", "The sender has not provided a token or it has expired or is otherwise invalid.")
		issue.Coding.Code = "SEND_UNAUTHORIZED"
	case issue.Status == 403:
		issue = forbidden()
	case issue.Status == 500 && !unknown:
		issue = newIssue(500, "exception", "Unable to process request. Issue may be transient.")
	default:
		general := fhir.SpineCodes.Translate(issue, unknown)
		issue = newIssue(general.Status, general.Type, general.Diagnostics)
	}
	return outcome{issue, uuid.NewString()}
}
