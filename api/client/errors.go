package client

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
)

// The errors to test for with errors.Is. An error can match several, so test for ErrOutcomeUnknown first.
var (
	// ErrOutcomeUnknown means that a write may or may not have been applied. To find out, repeat an idempotent write
	// within 24 hours, with the same arguments and with Error.RequestID.
	ErrOutcomeUnknown = errors.New("client: the outcome of the write is unknown")
	// ErrInvalid means that the request is malformed or breaks a rule: any 4xx status without an error of its own.
	ErrInvalid = errors.New("client: invalid request")
	// ErrUnauthenticated means that the sign-in or the token was rejected.
	ErrUnauthenticated = errors.New("client: not authenticated")
	// ErrForbidden is the status 403.
	ErrForbidden = errors.New("client: forbidden")
	// ErrNotFound is the status 404 or 410, or a patient without a summary.
	ErrNotFound = errors.New("client: not found")
	// ErrConflict means that the resource has changed or already exists.
	ErrConflict = errors.New("client: conflict")
	// ErrTooManyMatches means that a search must be narrowed.
	ErrTooManyMatches = errors.New("client: too many matches")
	// ErrRateLimited is the status 429.
	ErrRateLimited = errors.New("client: rate limit exceeded")
	// ErrUnavailable means that no node served the request: none responded before the deadline, or the status is 408,
	// 502, 503 or 504.
	ErrUnavailable = errors.New("client: cluster unavailable")
	// ErrClosed means that the client has been closed.
	ErrClosed = errors.New("client: closed")
)

// Error describes a failed request. Its text omits the URL, but the server's reason may quote an invalid value.
type Error struct {
	// Response is the response to the last attempt. Its Status is 0 if there was none.
	Response Response
	// Code and Reason are the server's error code, such as RESOURCE_VERSION_MISMATCH, and its explanation.
	Code, Reason string
	// RequestID is the ID that every attempt carried.
	RequestID string
	// If set, RetryAfter is the delay that the server requested.
	RetryAfter time.Duration

	// kind is one of the package's errors, or nil.
	kind error
	// cause is the error of the network or of the sign-in, and stopped is the reason why the context ended.
	cause, stopped error
	// signIn is set if it was the token request that failed.
	signIn, outcomeUnknown bool
}

// Error implements error.
func (e *Error) Error() string {
	parts := []string{"client"}
	if e.outcomeUnknown {
		parts = append(parts, "the outcome of request "+e.RequestID+" is unknown")
	}
	if e.signIn {
		parts = append(parts, "cannot sign in")
	}
	for _, err := range []error{e.stopped, e.cause} {
		if err != nil {
			parts = append(parts, strings.TrimPrefix(err.Error(), "client: "))
		}
	}
	if status := e.Response.Status; status != 0 {
		parts = append(parts, fmt.Sprintf("%d %s", status, cmp.Or(e.Code, http.StatusText(status))))
	}
	if e.Reason != "" {
		parts = append(parts, e.Reason)
	}
	return strings.Join(parts, ": ")
}

// Is reports whether target is one of the package's errors that describes e.
func (e *Error) Is(target error) bool {
	return target == e.kind || e.outcomeUnknown && target == ErrOutcomeUnknown
}

// Unwrap returns the errors of the context, the network and the sign-in.
func (e *Error) Unwrap() error { return errors.Join(e.stopped, e.cause) }

// isRejection reports whether the server's response shows that a retry would fail too.
func (e *Error) isRejection() bool {
	return e.Response.Status != 0 && e.kind != ErrUnavailable && e.kind != ErrRateLimited
}

// maxReason is the number of characters of the server's explanation that an error shows.
const maxReason = 1000

// responseError decodes an error in any of the server's formats: OperationOutcome, OAuth, mailboxes and signals.
func responseError(resp *Response) *Error {
	first := func(paths ...string) string {
		for _, path := range paths {
			if text := gjson.GetBytes(resp.Body, path).String(); text != "" {
				return fmt.Sprintf("%.*s", maxReason, text)
			}
		}
		return ""
	}
	e := &Error{
		Response: *resp,
		Code:     first("issue.0.details.coding.0.code", "issue.0.code", "error", "detail.0.code", "errorCode"),
		Reason: first("issue.0.diagnostics", "issue.0.details.text", "issue.0.details.coding.0.display",
			"error_description", "detail.0.msg", "detail", "errorDescription", "errors", "validationErrors"),
		RequestID:  resp.Header.Get(headerRequestID),
		RetryAfter: parseRetryAfter(resp.Header.Get("Retry-After")),
	}
	e.kind = errorKind(resp.Status, e.Code)
	return e
}

func errorKind(status int, code string) error {
	switch code {
	case "TOO_MANY_MATCHES":
		return ErrTooManyMatches
	case "SINGLE_MATCH", "MULTIPLE_MATCHES":
		return ErrConflict
	}
	switch status {
	case http.StatusUnauthorized:
		return ErrUnauthenticated
	case http.StatusForbidden:
		return ErrForbidden
	case http.StatusNotFound, http.StatusGone:
		return ErrNotFound
	case http.StatusConflict:
		return ErrConflict
	case http.StatusTooManyRequests:
		return ErrRateLimited
	case http.StatusRequestTimeout, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ErrUnavailable
	}
	if status/100 == 4 {
		return ErrInvalid
	}
	return nil
}

// parseRetryAfter parses a number of seconds or an HTTP date. It returns 0 for anything else.
func parseRetryAfter(value string) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if date, err := http.ParseTime(value); err == nil {
		return max(time.Until(date), 0)
	}
	return 0
}

// rejectOutcome converts an OperationOutcome to an error. Demographics reports some failures with the status 200.
func rejectOutcome(resp *Response, err error) (*Response, error) {
	if err == nil && gjson.GetBytes(resp.Body, "resourceType").Str == "OperationOutcome" {
		return nil, responseError(resp)
	}
	return resp, err
}
