package fhir

import "strconv"

// Coding is a FHIR Coding. Its JSON omits empty fields.
type Coding struct {
	System  string `json:"system,omitempty"`
	Version string `json:"version,omitempty"`
	Code    string `json:"code,omitempty"`
	Display string `json:"display,omitempty"`
}

// Issue is an error to be returned to a client: one issue of an OperationOutcome, with an HTTP status. Each service
// builds its issues from its own catalogue of error codes.
type Issue struct {
	// Status is the HTTP status. It is 200 for a few issues, such as TOO_MANY_MATCHES.
	Status int
	// Severity is fatal, error, warning or information.
	Severity string
	// Type is issue.code: the FHIR IssueType.
	Type string
	// Coding is details.coding[0].
	Coding Coding
	// Text is details.text.
	Text string
	// Diagnostics describes the problem and names the field. It must not identify the patient.
	Diagnostics string
	// Expression names the elements at fault.
	Expression []string
	// If set, Detail tells the client how to correct the request. It is sent in a header, because the national APIs fix
	// the text of the body. It may depend on the request and the caller's rights, but never on a patient's records.
	Detail string `json:"-"`
	// If set, Cause holds the details from which the issue was made. It is never sent.
	Cause error `json:"-"`
}

// Error returns only the code, which is safe to log. The diagnostics may quote client input.
func (i *Issue) Error() string {
	if i.Coding.Code != "" {
		return i.Coding.Code
	}
	return i.Type
}

// WithDetail returns a copy of the issue with its Detail set.
func (i Issue) WithDetail(detail string) *Issue {
	i.Detail = detail
	return &i
}

// WithLimit returns a copy of the issue whose Detail names the limit that the request has exceeded, such as 5 "lines".
func (i Issue) WithLimit(limit int, unit string) *Issue {
	return i.WithDetail("the limit is " + strconv.Itoa(limit) + " " + unit)
}

// Response is a service's response to a client.
type Response struct {
	// Status is the HTTP status.
	Status int
	// Version is sent as ETag W/"n" when it is not 0.
	Version uint64
	// Header holds further response headers of the service, such as notification-id.
	Header map[string]string
	// ContentType is the media type of Body. The default is application/fhir+json.
	ContentType string
	// Body is the resource, ready to send.
	Body []byte
}
