package service

import (
	"errors"
	"time"

	"google.golang.org/grpc/codes"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// The refusals that the edge answers for every service, in the words of its contract.
var (
	// ErrNoOperation: an operation of a batch, or a kind of record, that says nothing.
	ErrNoOperation = errors.New("api: empty or unknown operation")
	// ErrMayNotLoad: a caller without access.LoadScope put a person.
	ErrMayNotLoad = errors.New("api: the caller may not load records")
	// ErrNoAccess: the caller, or the caller's token, is not for the operation.
	ErrNoAccess = errors.New("api: the caller may not use the operation")
)

// ErrorFormat determines how the errors of a service, including those that the server raises, reach its clients. An
// error is mapped to an issue, translated to the service's codes, and rendered, by default as an OperationOutcome. An
// error with a method JSON() []byte supplies its own body.
type ErrorFormat struct {
	// Mappings covers the service's errors that are not an *fhir.Issue.
	Mappings []ErrorMapping
	// Codes is the code system of the service's issues.
	Codes fhir.Words
	// If set, Translate replaces the default translation to Codes. It returns an error that wraps an *fhir.Issue, and
	// must not change an issue that is already translated. unknown reports that the request may have been applied.
	Translate func(issue *fhir.Issue, unknown bool) error
	// If set, Render renders the errors that are not an *fhir.Issue, for a service that does not use FHIR.
	Render func(Failure) (body []byte, contentType string)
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

// ErrorMapping is how one error is answered.
type ErrorMapping struct {
	// Name is the error as Go writes it.
	Name string
	// Is reports whether the row is for err.
	Is func(err error) bool
	// Issue makes the issue; its Status is the HTTP status. Faults are all answered as an unknown error.
	Issue func(err error) *fhir.Issue
	// Code is the gRPC code; codes.OK means the one that belongs to the HTTP status.
	Code codes.Code
	// Retry is how long to wait before the same request is sent again, 0 for never. A cluster.RetryError's own time goes
	// before it.
	Retry time.Duration
	// Fault marks our own defects; they have no issue.
	Fault bool
}

// Corrupt is the row of an error that says that stored data cannot be read.
func Corrupt(name string, err error) ErrorMapping {
	return ErrorMapping{Name: name, Is: Equals(err), Code: codes.DataLoss, Fault: true}
}

// Contended is the row of errors that say that others were in the way: the same request may succeed in a moment.
func Contended(name string, is func(error) bool, issue *fhir.Issue) ErrorMapping {
	return ErrorMapping{Name: name, Is: is, Issue: func(error) *fhir.Issue { return issue }, Code: codes.Aborted, Retry: time.Second}
}

// Fault is the row of an error that no client can cause.
func Fault(name string, err error) ErrorMapping {
	return ErrorMapping{Name: name, Is: Equals(err), Fault: true}
}

// Refusal is the row of a type of error that has an *fhir.Issue in its chain.
func Refusal[E error](name string) ErrorMapping {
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

// Equals is ErrorMapping.Is of an error value.
func Equals(target error) func(error) bool {
	return func(err error) bool { return errors.Is(err, target) }
}

// Is is ErrorMapping.Is of a type of errors.
func Is[E error](err error) bool {
	var target E
	return errors.As(err, &target)
}
