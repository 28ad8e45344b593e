package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// AdminCall is an endpoint on the admin port. It needs no token, and its response is not redacted.
type AdminCall struct {
	// Pattern is the method and path, as for http.ServeMux.
	Pattern string
	// MaxBodyBytes limits the size of the body in bytes. The default is 64 KiB.
	MaxBodyBytes int64
	// Handle returns a value to encode as JSON, or a Stream. Its context has the request's deadline.
	Handle func(ctx context.Context, query url.Values, body io.Reader) (any, error)
}

// Stream is a response of unbounded size. An error before the first byte is reported normally. A later error aborts the
// response, so that the client cannot mistake it for a complete one.
type Stream struct {
	ContentType string
	// If set, Pause limits the time between two writes.
	Pause time.Duration
	Write func(ctx context.Context, out io.Writer) error
}

// AdminAuditEntry is the audit entry of an admin request.
type AdminAuditEntry interface {
	// AddPatient adds a patient to the entry.
	AddPatient(record.Subject)
	// SetTarget records the object that the request changes, if neither the path nor a patient identifies it.
	SetTarget(object ...string)
	// Identify authenticates the caller, for the few admin requests that also need a token.
	Identify(context.Context) (access.Caller, error)
}

type adminAuditKey struct{}

// WithAdminAudit returns a context that carries an admin request's audit entry.
func WithAdminAudit(ctx context.Context, line AdminAuditEntry) context.Context {
	return context.WithValue(ctx, adminAuditKey{}, line)
}

// AdminAudit returns the audit entry from the context of an admin request.
func AdminAudit(ctx context.Context) AdminAuditEntry {
	return ctx.Value(adminAuditKey{}).(AdminAuditEntry)
}

// BadOperationError explains why the body of an admin request is invalid.
type BadOperationError struct{ Reason string }

// Error implements error.
func (e *BadOperationError) Error() string { return "api: " + e.Reason }

// ErrNoneOfThatName means that the object named in an admin request does not exist.
var ErrNoneOfThatName = errors.New("api: there is none of that name")

// NoSuchObjectError is an ErrNoneOfThatName that tells the operator what is missing.
type NoSuchObjectError struct{ Reason string }

// Error implements error.
func (e *NoSuchObjectError) Error() string { return "api: " + e.Reason }

// Unwrap returns ErrNoneOfThatName.
func (e *NoSuchObjectError) Unwrap() error { return ErrNoneOfThatName }

// AsBadOperation converts err to a *BadOperationError if it matches one of the given errors, so that the operator sees its
// text. The texts of those errors must begin with the name of a package, which it omits.
func AsBadOperation(err error, reported ...error) error {
	for _, t := range reported {
		if errors.Is(err, t) {
			pkg, _, _ := strings.Cut(t.Error(), " ")
			return &BadOperationError{strings.ReplaceAll(err.Error(), t.Error(), strings.TrimPrefix(t.Error(), pkg+" "))}
		}
	}
	return err
}

// DecodeOperation decodes the JSON body of an admin request, and rejects unknown fields.
func DecodeOperation(body io.Reader, into any) error {
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if over, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return &BadOperationError{fmt.Sprintf("the request is too large: the limit is %d bytes", over.Limit)}
	}
	if err != nil {
		return &BadOperationError{"the node cannot read the request: " + strings.TrimPrefix(err.Error(), "json: ")}
	}
	return nil
}
