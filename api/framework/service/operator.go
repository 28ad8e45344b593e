package service

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"time"

	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// OperatorCall is one of these calls. It identifies no caller and filters nothing.
type OperatorCall struct {
	// Pattern is its method and path.
	Pattern string
	// Most is how many bytes the body may have; 0 is 64 KiB.
	Most int64
	// Answer returns what is answered as JSON, or a Stream. Its context ends when the call has taken too long.
	Answer func(ctx context.Context, query url.Values, body io.Reader) (any, error)
}

// Stream is an answer without a bound, which goes out as it is made. Until its first byte an error is answered; after it the
// answer is broken off, so that no client takes a part for the whole.
type Stream struct {
	ContentType string
	// Pause is how long it may take from one part to the next; 0 is as long as the operator waits.
	Pause time.Duration
	Write func(ctx context.Context, out io.Writer) error
}

// OperatorLine is the line of an operator's call in the access log.
type OperatorLine interface {
	// About notes whom the call is about.
	About(record.Subject)
	// Concerns notes what it changes where neither its path nor a person says so.
	Concerns(object ...string)
	// Identify returns the caller, for the few calls that ask for a token beside the port.
	Identify(context.Context) (access.Caller, error)
}

type lineKey struct{}

// WithLine is the context of the call that has the line.
func WithLine(ctx context.Context, line OperatorLine) context.Context {
	return context.WithValue(ctx, lineKey{}, line)
}

// LineOf is the line of the call of an OperatorCall's context.
func LineOf(ctx context.Context) OperatorLine { return ctx.Value(lineKey{}).(OperatorLine) }

// BadOperationError says to an operator what of a call's body cannot be.
type BadOperationError struct{ Reason string }

// Error implements error.
func (e *BadOperationError) Error() string { return "api: " + e.Reason }

// ErrNoneOfThatName says to an operator that what a call names is not there.
var ErrNoneOfThatName = errors.New("api: there is none of that name")

// RefusedBy is err, or a *BadOperationError with its text where it is one of those that are told to operators.
func RefusedBy(err error, told ...error) error {
	for _, t := range told {
		if errors.Is(err, t) {
			return &BadOperationError{err.Error()}
		}
	}
	return err
}

// DecodeOperation reads the body of an operator's call. A member that into has not is refused.
func DecodeOperation(body io.Reader, into any) error {
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	if decoder.Decode(into) != nil {
		return &BadOperationError{"not JSON of this call"}
	}
	return nil
}
