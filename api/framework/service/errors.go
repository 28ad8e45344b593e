package service

import (
	"errors"
	"time"

	"google.golang.org/grpc/codes"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// Errors that the server maps for every service.
var (
	// ErrNoOperation means that a batch operation or a record kind is empty or unknown.
	ErrNoOperation = errors.New("api: empty or unknown operation")
	// ErrMayNotLoad means that a caller without access.LoadScope tried to load a record.
	ErrMayNotLoad = errors.New("api: the caller may not load records")
	// ErrNoAccess means that the caller or the token is not authorised for the operation.
	ErrNoAccess = errors.New("api: the caller may not use the operation")
)

// ErrorFormat determines how the errors of a service, including those that the server raises, reach its clients. An
// error is mapped to an issue, translated to the service's codes, and rendered, by default as an OperationOutcome. An
// error with a method JSON() []byte supplies its own body.
type ErrorFormat struct {
	// Mappings covers the service's errors that are not an *fhir.Issue.
	Mappings []ErrorMapping
	// Codes is the code system of the service's issues.
	Codes fhir.ErrorCodes
	// If set, Translate replaces the default translation to Codes. It returns an error that wraps an *fhir.Issue, and
	// must not change an issue that is already translated. unknown reports that the request may have been applied.
	Translate func(issue *fhir.Issue, unknown bool) error
	// If set, Render renders the errors that are not an *fhir.Issue, for a service that does not use FHIR.
	Render func(Failure) (body []byte, contentType string)
	// If set, Meta returns the meta element of an OperationOutcome that is sent at the given time.
	Meta func(now time.Time) *fhir.Value
	// RenderRoute renders all errors of requests to API.Routes.
	RenderRoute func(Failure) (body []byte, contentType string)
	// If set, Unrouted returns the error for a request that matches no route, or nil for the default. path is relative
	// to the prefix. allowed lists its methods, and is empty if the path does not exist.
	Unrouted func(method, path string, allowed []string, identify func() (access.Caller, error)) error
}

// Failure is an error that is about to be rendered.
type Failure struct {
	Request RequestInfo
	Err     error
	// Status is the HTTP status, and Text is the server's message for the client.
	Status int
	Text   string
	// ID identifies the failure in the node's log. It may be empty.
	ID string
}

// ErrorMapping maps an error to a response.
type ErrorMapping struct {
	// Name is the error's Go name, which appears in logs and traces.
	Name string
	// Is reports whether the mapping applies to err.
	Is func(err error) bool
	// Issue returns the issue, which includes the HTTP status.
	Issue func(err error) *fhir.Issue
	// Code is the gRPC code. If it is codes.OK, the code follows from the HTTP status.
	Code codes.Code
	// If set, Retry is how long the client should wait before it retries. The delay of a base.RetryError takes
	// precedence.
	Retry time.Duration
	// Fault marks an internal error, which is logged and reported as an unknown error. Issue is not used.
	Fault bool
}

// Corrupt returns the mapping for an error about corrupt stored data.
func Corrupt(name string, err error) ErrorMapping {
	return ErrorMapping{Name: name, Is: Equals(err), Code: codes.DataLoss, Fault: true}
}

// Contended returns the mapping for a conflict that a retry may resolve.
func Contended(name string, is func(error) bool, issue *fhir.Issue) ErrorMapping {
	return ErrorMapping{Name: name, Is: is, Issue: func(error) *fhir.Issue { return issue }, Code: codes.Aborted, Retry: time.Second}
}

// Fault returns the mapping for an error that no client can cause.
func Fault(name string, err error) ErrorMapping {
	return ErrorMapping{Name: name, Is: Equals(err), Fault: true}
}

// IssueMapping returns the mapping for an error type that wraps an *fhir.Issue.
func IssueMapping[E error](name string) ErrorMapping {
	return ErrorMapping{Name: name,
		Is: func(err error) bool {
			var own E
			return errors.As(err, &own)
		},
		Issue: func(err error) (issue *fhir.Issue) {
			errors.As(err, &issue)
			return issue
		}}
}

// Equals returns an ErrorMapping.Is function that matches target.
func Equals(target error) func(error) bool {
	return func(err error) bool { return errors.Is(err, target) }
}

// Is reports whether err is or wraps an error of type E.
func Is[E error](err error) bool {
	var target E
	return errors.As(err, &target)
}
