package events

import (
	"slices"

	"vertebra/api/fhir"
)

// Refusal is an error of the service of signals, which answers in JSON of its own and
// not in OperationOutcomes (contract 3.2).
type Refusal struct {
	// Status is the HTTP status.
	Status int
	body   *fhir.Value
}

// Error implements error without what was sent.
func (r *Refusal) Error() string { return "events: request refused" }

// ContentType is what JSON is in.
func (r *Refusal) ContentType() string { return contentTypeJSON }

// JSON is the body that is answered.
func (r *Refusal) JSON() []byte { return r.body.JSON() }

const contentTypeJSON = "application/json"

// Reason is what was wrong, in words: of several fields the first.
func (r *Refusal) Reason() string {
	reason := r.body
	for len(reason.Properties) > 0 {
		reason = reason.Properties[0].Value
	}
	return reason.Str()
}

// NewRefusal is {"errors": text}.
func NewRefusal(status int, text string) *Refusal {
	return &Refusal{status, fhir.NewObject(fhir.Property{Name: "errors", Value: fhir.NewString(text)})}
}

// InvalidToken is the refusal of a caller who is nobody: a fault of the gateway.
func InvalidToken() *Refusal {
	return &Refusal{401, fhir.Object("fault", fhir.Object(
		"faultstring", fhir.NewString("Invalid Access Token"),
		"detail", fhir.Object("errorcode", fhir.NewString("oauth.v2.InvalidAccessToken"))))}
}

// The refusals that contract 3.2 quotes.
func notOwner() error { return NewRefusal(403, "Unauthorised") }
func notFound() error { return NewRefusal(404, "Not found") }

// BadHeader refuses a call whose header of that name is missing or no UUID.
func BadHeader(name string) error {
	f := faults{}
	f.add(name, "Please provide a valid "+name)
	return f.refusal()
}

// faults are the fields of a body that are wrong, all of them.
type faults struct{ fields []fhir.Property }

func (f *faults) add(field, text string) {
	if !slices.ContainsFunc(f.fields, func(p fhir.Property) bool { return p.Name == field }) {
		f.fields = append(f.fields, fhir.Property{Name: field, Value: fhir.NewString(text)})
	}
}

// check adds a fault unless the field is right.
func (f *faults) check(right bool, field, text string) {
	if !right {
		f.add(field, text)
	}
}

// refusal is nil when nothing was wrong.
func (f *faults) refusal() error {
	if len(f.fields) == 0 {
		return nil
	}
	return &Refusal{400, fhir.Object("validationErrors", fhir.NewObject(f.fields...))}
}
