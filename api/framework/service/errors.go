package service

import (
	"errors"
	"time"

	"google.golang.org/grpc/codes"

	"vertebra/api/fhir"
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

// Row is how one error is answered.
type Row struct {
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
func Corrupt(name string, err error) Row {
	return Row{Name: name, Is: Equals(err), Code: codes.DataLoss, Fault: true}
}

// Contended is the row of errors that say that others were in the way: the same request may succeed in a moment.
func Contended(name string, is func(error) bool, issue *fhir.Issue) Row {
	return Row{Name: name, Is: is, Issue: func(error) *fhir.Issue { return issue }, Code: codes.Aborted, Retry: time.Second}
}

// Fault is the row of an error that no client can cause.
func Fault(name string, err error) Row { return Row{Name: name, Is: Equals(err), Fault: true} }

// Refusal is the row of a type of error that has an *fhir.Issue in its chain.
func Refusal[E error](name string) Row {
	return Row{Name: name,
		Is: func(err error) bool {
			var own E
			return errors.As(err, &own)
		},
		Issue: func(err error) (issue *fhir.Issue) {
			errors.As(err, &issue)
			return issue
		}}
}

// Equals is Row.Is of an error value.
func Equals(target error) func(error) bool {
	return func(err error) bool { return errors.Is(err, target) }
}

// Is is Row.Is of a type of errors.
func Is[E error](err error) bool {
	var target E
	return errors.As(err, &target)
}
