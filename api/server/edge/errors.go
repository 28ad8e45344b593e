package edge

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/quota"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/index"
	"vertebra/storage/record"
)

// The errors of the edge itself.
var (
	// ErrTooManyCalls means that the node has no capacity for the request.
	ErrTooManyCalls = errors.New("api: too many calls in progress")
	// ErrBodyTooLarge means that the request body exceeds its limit.
	ErrBodyTooLarge = errors.New("api: request body over the limit")
	// ErrBatchTooLarge means that a batch exceeds Limits.BatchOperations.
	ErrBatchTooLarge = errors.New("api: too many operations in one batch")
	// ErrResponseTooLarge rejects an operation whose batch has reached the maximum response size.
	ErrResponseTooLarge = errors.New("api: the response is over the limit")
	// ErrQueryTooLong means that the path and query exceed Limits.QueryBytes.
	ErrQueryTooLong = errors.New("api: path and query over the limit")
	// ErrMalformedQuery means that the query string cannot be decoded.
	ErrMalformedQuery = errors.New("api: malformed query")
	// ErrBodyUnread means that the connection closed or stalled during the body.
	ErrBodyUnread = errors.New("api: request body incomplete")
	// ErrEncodedBody rejects a body with a Content-Encoding, which could expand to any size.
	ErrEncodedBody = errors.New("api: encoded request bodies are not accepted")
	// ErrUnsupportedMethod means that the path does not support the method.
	ErrUnsupportedMethod = errors.New("api: unsupported method")
	// ErrNoOperation is service.ErrNoOperation.
	ErrNoOperation = service.ErrNoOperation
	// ErrMayNotLoad is service.ErrMayNotLoad.
	ErrMayNotLoad = service.ErrMayNotLoad
	// ErrNoAccess is service.ErrNoAccess.
	ErrNoAccess = service.ErrNoAccess
	// ErrTooManyTransfers means that the node has reached its limit on uploads or downloads.
	ErrTooManyTransfers = errors.New("api: too many transfers in progress")
	// ErrPanic is service.ErrPanic.
	ErrPanic = service.ErrPanic
)

// UnsupportedPathError is a path that no service has.
type UnsupportedPathError struct {
	// Path is relative to the service's prefix.
	Path string
}

// Error implements error without the path, which may carry an NHS number.
func (e *UnsupportedPathError) Error() string { return "api: unsupported path" }

// Failure is an error response. HTTP sends it as an OperationOutcome, and gRPC as a status with the OperationOutcome as
// its only detail.
type Failure struct {
	// Name is the name of the error mapping, a stable code for logs and traces.
	Name string
	// Status is the HTTP status.
	Status int
	// Code is the gRPC code.
	Code codes.Code
	// Issue is the content of the OperationOutcome.
	Issue *fhir.Issue
	// ContentType defaults to application/fhir+json.
	ContentType string
	// If set, Body replaces the OperationOutcome.
	Body []byte
	// If set, RetryAfter is the delay after which the client may retry.
	RetryAfter time.Duration
	// Cause is the original error.
	Cause error
	// Fault marks an internal error, which is logged under MessageID.
	Fault     bool
	MessageID string

	// detailBytes is the length of the response's Vertebra-Error-Detail.
	detailBytes int
	// If set, grpcStatus is the result of GRPCStatus.
	grpcStatus *status.Status
}

// Error implements error.
func (f *Failure) Error() string { return f.Name }

// outcome returns the response body.
func (f *Failure) outcome() []byte {
	var own bodyError
	switch {
	case f.Body != nil:
		return f.Body
	case errors.As(f.Cause, &own):
		return own.JSON()
	}
	return fhir.OutcomeJSON(f.Issue)
}

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.Cause }

// unavailableRetry is the minimum Retry-After header of a 503. Errors in locator batches may give a shorter delay.
const unavailableRetry = 5 * time.Second

// Errors returns the mappings of all errors that can reach the edge, including the services' own. The first match
// applies.
func (all Services) Errors() []service.ErrorMapping {
	const soon, later = time.Second, unavailableRetry
	rows := []service.ErrorMapping{
		{Name: "fhir.Issue", Is: is[*fhir.Issue], Issue: ownIssue},
		{Name: "service.BadOperationError", Is: is[*service.BadOperationError], Issue: badOperationIssue},
		{Name: "service.ErrNoneOfThatName", Is: service.Equals(service.ErrNoneOfThatName), Issue: noneOfThatName},
		{Name: "fhir.SyntaxError", Is: is[*fhir.SyntaxError], Issue: malformed},
		{Name: "access.AuthError", Is: is[*access.AuthError], Issue: refused},
		{Name: "api.UnsupportedPathError", Is: is[*UnsupportedPathError], Issue: unsupportedPath},
		{Name: "api.ErrUnsupportedMethod", Is: service.Equals(ErrUnsupportedMethod), Issue: always(issues.UnsupportedService())},
		{Name: "api.ErrTooManyCalls", Is: service.Equals(ErrTooManyCalls), Issue: always(tooManyRequests()), Retry: soon},
		{Name: "api.ErrBodyTooLarge", Is: service.Equals(ErrBodyTooLarge),
			Issue: tooLarge("too-long", "The request body is too large")},
		{Name: "api.ErrBatchTooLarge", Is: service.Equals(ErrBatchTooLarge),
			Issue: tooLarge("too-long", "The batch has too many operations")},
		{Name: "api.ErrResponseTooLarge", Is: service.Equals(ErrResponseTooLarge),
			Issue: tooLarge("too-costly", "The answer to the batch is too large for this operation: send it with the next")},
		{Name: "service.ErrCrowded", Is: service.Equals(service.ErrCrowded), Fault: true},
		{Name: "api.ErrQueryTooLong", Is: service.Equals(ErrQueryTooLong), Issue: queryTooLong},
		{Name: "api.ErrMalformedQuery", Is: service.Equals(ErrMalformedQuery), Issue: always(issues.WithStatus(http.StatusBadRequest, "structure", "The query is malformed"))},
		{Name: "api.ErrBodyUnread", Is: service.Equals(ErrBodyUnread), Issue: always(issues.WithStatus(http.StatusBadRequest, "structure", "The request body is incomplete"))},
		{Name: "api.ErrEncodedBody", Is: service.Equals(ErrEncodedBody), Issue: always(encodedBody())},
		{Name: "api.ErrNoOperation", Is: service.Equals(ErrNoOperation), Issue: always(issues.UnsupportedService())},
		{Name: "api.ErrMayNotLoad", Is: service.Equals(ErrMayNotLoad), Issue: always(mayNotLoad())},
		{Name: "cluster.ErrBadPosition", Is: service.Equals(base.ErrBadPosition), Issue: always(issues.WithStatus(http.StatusBadRequest, "value", "Invalid value in header 'Vertebra-Position'"))},
		{Name: "cluster.ErrTooBroad", Is: service.Equals(base.ErrTooBroad), Issue: always(issues.TooManyMatches())},
		{Name: "cluster.ErrOverloaded", Is: service.Equals(base.ErrOverloaded), Issue: always(tooManyRequests()), Retry: soon},
		{Name: "cluster.ErrContended", Is: service.Equals(base.ErrContended), Issue: always(issues.ServiceUnavailable()), Code: codes.Aborted, Retry: soon},
		{Name: "cluster.ErrReadOnly", Is: service.Equals(base.ErrReadOnly), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "cluster.ErrUnavailable", Is: service.Equals(base.ErrUnavailable), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "cluster.ErrOutcomeUnknown", Is: service.Equals(base.ErrOutcomeUnknown), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "cluster.ErrStale", Is: service.Equals(base.ErrStale), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "cluster.ErrClosed", Is: service.Equals(base.ErrClosed), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "cluster.ErrUnknownQuery", Is: service.Equals(base.ErrUnknownQuery), Issue: always(issues.ServiceUnavailable()), Retry: later}, // a node of another release
		{Name: "cluster.ErrNoNode", Is: service.Equals(base.ErrNoNode), Fault: true},
		{Name: "cluster.ErrCatchingUp", Is: service.Equals(base.ErrCatchingUp), Fault: true},
		{Name: "cluster.ErrReverted", Is: service.Equals(base.ErrReverted), Fault: true},
		{Name: "cluster.ErrRemoved", Is: service.Equals(base.ErrRemoved), Fault: true},
		{Name: "cluster.ErrNoDeadLetter", Is: service.Equals(jobapi.ErrNoDeadLetter), Issue: always(issues.WithStatus(http.StatusNotFound, "not-found", "There is no such dead letter"))},
		{Name: "cluster.ErrUndeliverable", Is: service.Equals(jobapi.ErrUndeliverable), Fault: true},
		{Name: "cluster.ErrNoneDeliverable", Is: service.Equals(jobapi.ErrNoneDeliverable), Fault: true},
		{Name: "cluster.ErrTimersLeft", Is: service.Equals(jobapi.ErrTimersLeft), Fault: true},
		{Name: "cluster.ErrLater", Is: service.Equals(jobapi.ErrLater), Fault: true},
		{Name: "cluster.ErrDuplicateNode", Is: service.Equals(base.ErrDuplicateNode), Fault: true},
		{Name: "cluster.ErrNotAdmitted", Is: service.Equals(base.ErrNotAdmitted), Fault: true},
		{Name: "cluster.ErrTooOld", Is: service.Equals(base.ErrTooOld), Fault: true},
		{Name: "cluster.ErrNotStandalone", Is: service.Equals(base.ErrNotStandalone), Fault: true},
		{Name: "cluster.ErrStep", Is: service.Equals(base.ErrStep), Fault: true},
		{Name: "cluster.ErrNoSuchNode", Is: service.Equals(base.ErrNoSuchNode), Fault: true},
		{Name: "cluster.ErrNoSuchShard", Is: service.Equals(base.ErrNoSuchShard), Fault: true},
		{Name: "cluster.RefusedError", Is: is[*base.RefusedError], Fault: true},
		{Name: "cluster.RetryError", Is: is[*base.RetryError], Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "people.ErrCircle", Is: service.Equals(people.ErrCircle), Issue: always(issues.InvalidatedResource())},
		{Name: "people.SupersededError", Is: is[*people.SupersededError], Fault: true},
		{Name: "people.ErrCorrupt", Is: service.Equals(people.ErrCorrupt), Code: codes.DataLoss, Fault: true},
		{Name: "ordering.ErrUnfinished", Is: service.Equals(ordering.ErrUnfinished), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "ordering.ErrRestart", Is: service.Equals(ordering.ErrRestart), Fault: true}, // ordering.Run handles it
		{Name: "alias.ErrContended", Is: service.Equals(alias.ErrContended), Issue: always(issues.ServiceUnavailable()), Code: codes.Aborted, Retry: soon},
		{Name: "alias.ErrTooManyRefusals", Is: service.Equals(alias.ErrTooManyRefusals), Issue: always(issues.ServiceUnavailable()), Code: codes.Aborted, Retry: later},
		{Name: "alias.ErrCorrupt", Is: service.Equals(alias.ErrCorrupt), Code: codes.DataLoss, Fault: true},
		{Name: "alias.TakenError", Is: is[*alias.TakenError], Fault: true}, // services translate it themselves
		{Name: "quota.LimitError", Is: is[*quota.LimitError], Issue: overRate, Retry: soon},
		{Name: "quota.ErrBadRate", Is: service.Equals(quota.ErrBadRate), Issue: always(issues.WithStatus(http.StatusBadRequest, "invalid", "There is no such limit"))},
		{Name: "record.ErrTooLarge", Is: service.Equals(record.ErrTooLarge), Issue: always(issues.WithStatus(http.StatusRequestEntityTooLarge, "too-long",
			fmt.Sprintf("The record would be too large: one write may have %d bytes", record.MaxMutationBytes)))},
		{Name: "context.DeadlineExceeded", Is: service.Equals(context.DeadlineExceeded), Issue: always(issues.ServiceUnavailable()), Code: codes.DeadlineExceeded, Retry: later},
		{Name: "context.Canceled", Is: service.Equals(context.Canceled), Issue: always(issues.ServiceUnavailable()), Code: codes.Canceled, Retry: later},
		{Name: "record.ErrCollected", Is: service.Equals(record.ErrCollected), Fault: true},
		{Name: "record.ErrMisplaced", Is: service.Equals(record.ErrMisplaced), Fault: true},
		{Name: "record.ErrCorrupt", Is: service.Equals(record.ErrCorrupt), Code: codes.DataLoss, Fault: true},
		{Name: "index.ErrClosed", Is: service.Equals(index.ErrClosed), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "index.ErrFailed", Is: service.Equals(index.ErrFailed), Issue: always(issues.ServiceUnavailable()), Retry: later},
		{Name: "index.ErrUnknownProfile", Is: service.Equals(index.ErrUnknownProfile), Fault: true},
		{Name: "index.ErrOutdated", Is: service.Equals(index.ErrOutdated), Fault: true},
		{Name: "fhir.PatchError", Is: is[*fhir.PatchError], Fault: true},
		{Name: "index.ErrCorruptDocument", Is: service.Equals(index.ErrCorruptDocument), Code: codes.DataLoss, Fault: true},
		{Name: "api.ErrTooManyTransfers", Is: service.Equals(ErrTooManyTransfers), Issue: always(tooManyRequests()), Retry: later},
		{Name: "access.TokenError", Is: is[*access.TokenError], Issue: always(issues.WithStatus(http.StatusBadRequest, "invalid", "No token is given out"))},
		{Name: "api.ErrNoAccess", Is: service.Equals(ErrNoAccess), Issue: always(noAccess())},
		{Name: "access.ErrBadIssuer", Is: service.Equals(access.ErrBadIssuer), Issue: always(issues.WithStatus(http.StatusBadRequest, "invalid", "The issuer cannot be registered"))},
		{Name: "access.ErrBadOrganisation", Is: service.Equals(access.ErrBadOrganisation), Issue: always(issues.WithStatus(http.StatusBadRequest, "invalid", "The organisation cannot be registered"))},
		{Name: "access.ErrBadKeySet", Is: service.Equals(access.ErrBadKeySet), Fault: true},
		{Name: "access.ErrBadClient", Is: service.Equals(access.ErrBadClient), Issue: always(issues.WithStatus(http.StatusBadRequest, "invalid", "The application cannot be registered"))},
		{Name: "audit.ErrUnwritable", Is: service.Equals(audit.ErrUnwritable), Issue: always(issues.ServiceUnavailable()), Retry: soon},
		{Name: "audit.ErrNoLog", Is: service.Equals(audit.ErrNoLog), Fault: true},
		{Name: "audit.ErrCorrupt", Is: service.Equals(audit.ErrCorrupt), Code: codes.DataLoss, Fault: true},
		{Name: "cluster.ErrDamaged", Is: service.Equals(base.ErrDamaged), Code: codes.DataLoss, Fault: true},
		{Name: "index.ErrDamaged", Is: service.Equals(index.ErrDamaged), Code: codes.DataLoss, Fault: true},
		{Name: "index.ErrNotSealed", Is: service.Equals(index.ErrNotSealed), Code: codes.DataLoss, Fault: true},
		{Name: "index.ErrNoKey", Is: service.Equals(index.ErrNoKey), Code: codes.DataLoss, Fault: true},
		service.Corrupt("txn.ErrCorrupt", txn.ErrCorrupt),
		{Name: "api.ErrPanic", Is: service.Equals(ErrPanic), Fault: true},
	}
	for _, s := range all {
		rows = append(rows, s.Errors.Mappings...)
	}
	return rows
}

func is[E error](err error) bool {
	var target E
	return errors.As(err, &target)
}

func always(issue *fhir.Issue) func(error) *fhir.Issue {
	return func(error) *fhir.Issue { return issue }
}

// limitError is an error for a size, with the limit that applied.
type limitError struct {
	error
	limit int
	unit  string
}

// Unwrap returns the error without the limit.
func (e limitError) Unwrap() error { return e.error }

// tooLarge maps an error to a 413 whose text names the limit.
func tooLarge(issueType, text string) func(error) *fhir.Issue {
	return func(err error) *fhir.Issue {
		var suffix string
		if over, ok := errors.AsType[limitError](err); ok {
			suffix = fmt.Sprintf(": the limit is %d %s", over.limit, over.unit)
		}
		return issues.WithStatus(http.StatusRequestEntityTooLarge, issueType, text+suffix)
	}
}

func ownIssue(err error) *fhir.Issue {
	var issue *fhir.Issue
	errors.As(err, &issue)
	return issue
}

// errorMapper turns errors into failures.
type errorMapper struct {
	table  []service.ErrorMapping
	random io.Reader
}

// fail returns the Failure for err. An unmapped error is reported as an unknown error, without its text.
func (f *errorMapper) fail(err error) *Failure {
	var done *Failure
	if errors.As(err, &done) {
		return done
	}
	for _, r := range f.table {
		if r.Is(err) {
			return f.failure(r, err)
		}
	}
	return f.failure(service.ErrorMapping{Name: "unknown", Fault: true}, err)
}

func (f *errorMapper) failure(r service.ErrorMapping, err error) *Failure {
	failure := &Failure{Name: r.Name, Code: r.Code, RetryAfter: r.Retry, Cause: err, Fault: r.Fault}
	if r.Fault {
		var id [8]byte
		failure.MessageID = "none" // respond even if no ID can be generated
		if _, err := io.ReadFull(f.random, id[:]); err == nil {
			failure.MessageID = hex.EncodeToString(id[:])
		}
		failure.Issue = issues.UnknownError(failure.MessageID)
	} else {
		failure.Issue = r.Issue(err)
	}
	failure.Status = failure.Issue.Status
	var typed interface{ ContentType() string }
	if errors.As(err, &typed) {
		failure.ContentType = typed.ContentType()
	}
	if failure.Code == codes.OK {
		failure.Code = codeOf(failure.Status)
	}
	var over *quota.LimitError
	if errors.As(err, &over) {
		failure.RetryAfter = max(over.RetryAfter, time.Second)
	}
	var retry *base.RetryError
	if r.Retry > 0 && errors.As(err, &retry) && retry.After > 0 {
		failure.RetryAfter = retry.After
	}
	return failure
}

// codeOf returns the gRPC code for an HTTP status.
func codeOf(httpStatus int) codes.Code {
	switch httpStatus {
	case http.StatusUnauthorized:
		return codes.Unauthenticated
	case http.StatusForbidden:
		return codes.PermissionDenied
	case http.StatusNotFound:
		return codes.NotFound
	case http.StatusRequestTimeout:
		return codes.DeadlineExceeded
	case http.StatusConflict:
		return codes.Aborted
	case http.StatusPreconditionFailed:
		return codes.FailedPrecondition
	case http.StatusTooManyRequests, http.StatusRequestEntityTooLarge:
		return codes.ResourceExhausted
	case http.StatusServiceUnavailable:
		return codes.Unavailable
	}
	if httpStatus >= 500 {
		return codes.Internal
	}
	return codes.InvalidArgument
}
