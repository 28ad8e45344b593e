package edge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// TestErrorResponses checks the HTTP and gRPC responses for wrapped errors.
func TestErrorResponses(t *testing.T) {
	f := &errorMapper{Services(nil).Errors(), zeros{}}
	for _, c := range []struct {
		err    error
		status int
		code   codes.Code
		issue  string
		retry  time.Duration
	}{
		{issues.ResourceNotFound(), 404, codes.NotFound, "RESOURCE_NOT_FOUND", 0},
		{issues.PreconditionFailed(), 412, codes.FailedPrecondition, "PRECONDITION_FAILED", 0},
		{issues.VersionMismatch(), 409, codes.Aborted, "RESOURCE_VERSION_MISMATCH", 0},
		{&access.AuthError{Reason: "Missing access token"}, 401, codes.Unauthenticated, "ACCESS_DENIED", 0},
		{ErrMayNotLoad, 403, codes.PermissionDenied, "ACCESS_DENIED", 0},
		{&UnsupportedPathError{"/x"}, 400, codes.InvalidArgument, "UNSUPPORTED_REQUEST", 0},
		{ErrUnsupportedMethod, 400, codes.InvalidArgument, "UNSUPPORTED_SERVICE", 0},
		{ErrTooManyCalls, 429, codes.ResourceExhausted, "TOO_MANY_REQUESTS", time.Second},
		{ErrBodyTooLarge, 413, codes.ResourceExhausted, "INVALID_VALUE", 0},
		{ErrQueryTooLong, 414, codes.InvalidArgument, "INVALID_VALUE", 0},
		{ErrEncodedBody, 415, codes.InvalidArgument, "UNSUPPORTED_SERVICE", 0},
		{base.ErrOverloaded, 429, codes.ResourceExhausted, "TOO_MANY_REQUESTS", time.Second},
		{&base.RetryError{Err: base.ErrOverloaded, After: 3 * time.Second}, 429, codes.ResourceExhausted, "TOO_MANY_REQUESTS", 3 * time.Second},
		{&base.RetryError{Err: base.ErrReadOnly, After: 5 * time.Second}, 503, codes.Unavailable, "SERVICE_UNAVAILABLE", 5 * time.Second},
		{&base.RetryError{Err: base.ErrUnavailable, After: 2 * time.Second}, 503, codes.Unavailable, "SERVICE_UNAVAILABLE", 2 * time.Second},
		{base.ErrOutcomeUnknown, 503, codes.Unavailable, "SERVICE_UNAVAILABLE", 5 * time.Second},
		{base.ErrContended, 503, codes.Aborted, "SERVICE_UNAVAILABLE", time.Second},
		{base.ErrTooBroad, 200, codes.InvalidArgument, "TOO_MANY_MATCHES", 0},
		{base.ErrBadPosition, 400, codes.InvalidArgument, "INVALID_VALUE", 0},
		{context.DeadlineExceeded, 503, codes.DeadlineExceeded, "SERVICE_UNAVAILABLE", 5 * time.Second},
		{context.Canceled, 503, codes.Canceled, "SERVICE_UNAVAILABLE", 5 * time.Second},
		{record.ErrTooLarge, 413, codes.ResourceExhausted, "INVALID_VALUE", 0},
		{record.ErrCorrupt, 500, codes.DataLoss, "UNKNOWN_ERROR", 0},
		{people.ErrCircle, 404, codes.NotFound, "INVALIDATED_RESOURCE", 0},
		{&people.SupersededError{}, 500, codes.Internal, "UNKNOWN_ERROR", 0},
		{ErrPanic, 500, codes.Internal, "UNKNOWN_ERROR", 0},
		{errors.New("open /secret: 9000000009"), 500, codes.Internal, "UNKNOWN_ERROR", 0},
	} {
		got := f.fail(fmt.Errorf("wrapped: %w", c.err))
		if got.Status != c.status || got.Code != c.code || got.Issue.Coding.Code != c.issue || got.RetryAfter != c.retry {
			t.Errorf("%v: %d %v %s %v", c.err, got.Status, got.Code, got.Issue.Coding.Code, got.RetryAfter)
		}
		if got.Fault != (c.status == 500) || strings.Contains(string(got.outcome()), "9000000009") {
			t.Errorf("%v: fault %v, %s", c.err, got.Fault, got.outcome())
		}
		checkStatus(t, got)
	}
}

// checkStatus checks that the gRPC status carries the OperationOutcome.
func checkStatus(t *testing.T, f *Failure) {
	t.Helper()
	s, ok := status.FromError(f)
	if !ok || s.Code() != f.Code || len(s.Details()) != 1 {
		t.Errorf("%s: status %v", f.Name, s)
		return
	}
	detail, ok := s.Details()[0].(*httpbody.HttpBody)
	if !ok || string(detail.GetData()) != string(fhir.OutcomeJSON(f.Issue)) {
		t.Errorf("%s: detail %v", f.Name, s.Details()[0])
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { clear(b); return len(b), nil }

func TestSyncWait(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"": 10 * time.Second, "0.25": 250 * time.Millisecond, "29": 29 * time.Second, "1.5": 1500 * time.Millisecond,
		"0.2": 10 * time.Second, "29.1": 10 * time.Second, "-1": 10 * time.Second, "NaN": 10 * time.Second, "1e300": 10 * time.Second, "x": 10 * time.Second,
	} {
		if got := syncWait(value, 10*time.Second); got != want {
			t.Errorf("%q: %v", value, got)
		}
	}
}

func TestARejectionForSizeNamesTheLimit(t *testing.T) {
	err := bodyReadError(&http.MaxBytesError{Limit: 1234})
	mappings := Services{}.Errors()
	at := slices.IndexFunc(mappings, func(m service.ErrorMapping) bool { return m.Is(err) })
	if got := mappings[at].Issue(err).Diagnostics; got != "The request body is too large: the limit is 1234 bytes" {
		t.Error(got)
	}
}
