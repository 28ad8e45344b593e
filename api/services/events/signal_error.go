package events

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// SignalError is a client error of the signal service, which uses plain JSON instead of OperationOutcome.
type SignalError struct {
	// Status is the HTTP status.
	Status int
	// If set, Detail becomes [fhir.Issue.Detail].
	Detail string
	body   *fhir.Value
}

// Error returns a fixed text, so it is safe to log.
func (r *SignalError) Error() string { return "events: request refused" }

// ContentType returns the media type of the response.
func (r *SignalError) ContentType() string { return contentTypeJSON }

// JSON returns the response body.
func (r *SignalError) JSON() []byte { return r.body.JSON() }

const contentTypeJSON = "application/json"

// Reason returns the first message in the body.
func (r *SignalError) Reason() string {
	reason := r.body
	for len(reason.Properties) > 0 {
		reason = reason.Properties[0].Value
	}
	return reason.Str()
}

// NewSignalError returns an error with the body {"errors": text}.
func NewSignalError(status int, text string) *SignalError {
	return &SignalError{Status: status, body: fhir.NewObject(fhir.Property{Name: "errors", Value: fhir.NewString(text)})}
}

// InvalidToken returns the 401 error, in the format of the national gateway.
func InvalidToken() *SignalError {
	return &SignalError{Status: 401, body: fhir.Object("fault", fhir.Object(
		"faultstring", fhir.NewString("Invalid Access Token"),
		"detail", fhir.Object("errorcode", fhir.NewString("oauth.v2.InvalidAccessToken"))))}
}

func notOwner() error { return NewSignalError(403, "Unauthorised") }
func notFound() error { return NewSignalError(404, "Not found") }

// BadHeader returns the error for a header that is missing or not a UUID.
func BadHeader(name string) error {
	f := faults{}
	f.add(name, "Please provide a valid "+name)
	return f.err()
}

// faults collects the invalid fields of a body.
type faults struct {
	fields  []fhir.Property
	details []string
}

// explain records a reason that the national text of a fault does not give. It becomes the error's Detail.
func (f *faults) explain(detail string) { f.details = append(f.details, detail) }

func (f *faults) add(field, text string) {
	if !slices.ContainsFunc(f.fields, func(p fhir.Property) bool { return p.Name == field }) {
		f.fields = append(f.fields, fhir.Property{Name: field, Value: fhir.NewString(text)})
	}
}

// check records a fault unless the condition holds.
func (f *faults) check(right bool, field, text string) {
	if !right {
		f.add(field, text)
	}
}

// err returns the faults as an error, or nil if there are none.
func (f *faults) err() error {
	if len(f.fields) == 0 {
		return nil
	}
	body := fhir.Object("validationErrors", fhir.NewObject(f.fields...))
	return &SignalError{Status: 400, Detail: strings.Join(f.details, "; "), body: body}
}
