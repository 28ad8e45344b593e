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

// contentTypeFHIR is the default content type of responses.
const contentTypeFHIR = "application/fhir+json"

// The edge's own errors use the national error catalogue. Services may translate them.

func tooManyRequests() *fhir.Issue {
	return issues.TooManyRequests(quota.BusyText)
}

func overRate(err error) *fhir.Issue {
	var refusal *quota.LimitError
	errors.As(err, &refusal)
	return issues.TooManyRequests(refusal.Text()).WithDetail(refusal.Detail())
}

func unsupportedPath(err error) *fhir.Issue {
	var path *UnsupportedPathError
	errors.As(err, &path)
	return issues.UnsupportedRequest(path.Path)
}

func refused(err error) *fhir.Issue {
	var refusal *access.AuthError
	errors.As(err, &refusal)
	return issues.Unauthorised(refusal.Reason)
}

func malformed(err error) *fhir.Issue {
	var syntax *fhir.SyntaxError
	errors.As(err, &syntax)
	return issues.WithStatus(http.StatusBadRequest, "structure", syntax.Error())
}

// badOperationIssue describes an invalid admin request.
func badOperationIssue(err error) *fhir.Issue {
	var bad *service.BadOperationError
	errors.As(err, &bad)
	return issues.NewIssue(issues.CodeInvalidValue, bad.Reason).WithDetail(bad.Reason)
}

// noneOfThatName describes an admin request for an object that does not exist.
func noneOfThatName(err error) *fhir.Issue {
	if missing, ok := errors.AsType[*service.NoSuchObjectError](err); ok {
		return issues.ResourceNotFound().WithDetail(missing.Reason)
	}
	return issues.ResourceNotFound().WithDetail("there is none of that name")
}

func queryTooLong(err error) *fhir.Issue {
	issue := issues.WithStatus(http.StatusRequestURITooLong, "too-long", "The path and query are too long")
	if over, ok := errors.AsType[limitError](err); ok {
		return issue.WithLimit(over.limit, over.unit)
	}
	return issue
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

// noAccess is the error for a caller whom the policy rejects, if the service has no text of its own.
func noAccess() *fhir.Issue {
	issue := issues.Unauthorised("Your app has insufficient permissions to use this operation. Please contact support.")
	issue.Status, issue.Coding.Display = http.StatusForbidden, "Access Denied"
	return issue
}

// NoSuchPath is the client port's message for an unknown path. Commands use it to detect that they were not given the
// admin port.
const NoSuchPath = "No service answers at this path"

// noSuchPath returns the error for a path outside all services.
func noSuchPath() *fhir.Issue {
	return &fhir.Issue{Status: http.StatusNotFound, Severity: "error", Type: "not-found", Diagnostics: NoSuchPath}
}
