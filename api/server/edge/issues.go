package edge

import (
	"errors"
	"net/http"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/quota"
)

// contentTypeFHIR is what every service answers in.
const contentTypeFHIR = "application/fhir+json"

// The edge speaks in the national catalogue of errors, which the demographics
// service writes out (contract 1.3): what goes wrong before a service's own rules
// are reached reads the same for all of them.

func tooManyRequests() *fhir.Issue {
	return issues.TooManyRequests(quota.BusyText)
}

func overRate(err error) *fhir.Issue {
	var refusal *quota.Refusal
	errors.As(err, &refusal)
	return issues.TooManyRequests(refusal.Text())
}

func unsupportedPath(err error) *fhir.Issue {
	var path *UnsupportedPathError
	errors.As(err, &path)
	return issues.UnsupportedRequest(path.Path)
}

func refused(err error) *fhir.Issue {
	var refusal *access.Refusal
	errors.As(err, &refusal)
	return issues.Unauthorised(refusal.Reason)
}

func malformed(err error) *fhir.Issue {
	var syntax *fhir.SyntaxError
	errors.As(err, &syntax)
	return issues.WithStatus(http.StatusBadRequest, "structure", syntax.Error())
}

// badOperationIssue tells an operator what of a call's body cannot be.
func badOperationIssue(err error) *fhir.Issue {
	var bad *service.BadOperationError
	errors.As(err, &bad)
	return issues.InvalidValue(bad.Reason, "body")
}

func encodedBody() *fhir.Issue {
	issue := issues.NewIssue(issues.CodeUnsupportedService, "The header 'Content-Encoding' is not supported")
	issue.Status, issue.Type = http.StatusUnsupportedMediaType, "not-supported"
	return issue
}

func mayNotLoad() *fhir.Issue {
	issue := issues.Unauthorised("Loading records needs the scope " + access.LoadScope)
	issue.Status, issue.Coding.Display = http.StatusForbidden, "Access Denied"
	return issue
}

// noAccess is what a caller is told whom a service's own rules have said nothing to.
func noAccess() *fhir.Issue {
	issue := issues.Unauthorised("Your app has insufficient permissions to use this operation. Please contact support.")
	issue.Status, issue.Coding.Display = http.StatusForbidden, "Access Denied"
	return issue
}

// NoSuchPath is what the port for clients says where it has nothing; whoever meant the admin port
// is told so by it.
const NoSuchPath = "No service answers at this path"

// noSuchPath is answered outside of every service.
func noSuchPath() *fhir.Issue {
	return &fhir.Issue{Status: http.StatusNotFound, Severity: "error", Type: "not-found", Diagnostics: NoSuchPath}
}
