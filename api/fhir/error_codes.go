package fhir

import (
	"errors"
	"strings"
)

// ErrorCodes builds the errors that all services have in common, with the codes of one code system.
type ErrorCodes struct {
	// System and Version identify the code system.
	System, Version string
}

// The code systems. CatalogueCodes is the national error catalogue, used by demographics and by the edge. SpineCodes is
// for the other R4 services, and SpineCodesSTU3 for the STU3 services.
var (
	CatalogueCodes = ErrorCodes{System: "https://fhir.nhs.uk/R4/CodeSystem/Spine-ErrorOrWarningCode", Version: "1"}
	SpineCodes     = ErrorCodes{System: "https://fhir.nhs.uk/CodeSystem/Spine-ErrorOrWarningCode", Version: "1"}
	SpineCodesSTU3 = ErrorCodes{System: "https://fhir.nhs.uk/STU3/CodeSystem/Spine-ErrorOrWarningCode-1"}
)

// Coded returns an issue with the given code. kind is the FHIR issue type.
func (w ErrorCodes) Coded(status int, kind, code, display, diagnostics string) *Issue {
	return &Issue{Status: status, Severity: "error", Type: kind, Diagnostics: diagnostics,
		Coding: Coding{System: w.System, Version: w.Version, Code: code, Display: display}}
}

// Unauthorised returns the 401 error for an unauthenticated caller. It uses the R4 code system for every service.
func (w ErrorCodes) Unauthorised(reason string) *Issue {
	return SpineCodes.Coded(401, "forbidden", "ACCESS_DENIED", "Access Denied - Unauthorised", reason)
}

// Forbidden returns the 403 error for a caller that lacks permission.
func (w ErrorCodes) Forbidden(reason string) *Issue {
	return w.Coded(403, "forbidden", "ACCESS_DENIED", "Access has been denied to process this request", reason)
}

// BadValue returns the 400 error for an invalid header or parameter.
func (w ErrorCodes) BadValue(diagnostics string) *Issue {
	return w.Coded(400, "value", "INVALID_VALUE", "Invalid value", diagnostics)
}

// InvalidValue is like BadValue, but quotes the value. Do not use it for values that may be personal data.
func (w ErrorCodes) InvalidValue(value, field string) *Issue {
	return w.BadValue("Invalid value - " + Truncate(value) + " in field '" + field + "'")
}

// Malformed converts a ParseJSON error to a 400 error. It returns other errors unchanged.
func (w ErrorCodes) Malformed(err error) error {
	var syntax *SyntaxError
	if !errors.As(err, &syntax) {
		return err
	}
	return w.BadValue("Failed to parse JSON content: " + Truncate(syntax.Error()))
}

// InvalidNumber returns the 400 error for an invalid NHS number. It does not quote the number.
func (w ErrorCodes) InvalidNumber() *Issue {
	return w.Coded(400, "value", "INVALID_NHS_NUMBER", "Invalid NHS number", "The NHS number is not ten digits with the right check digit")
}

// NotFound returns a 404 error.
func (w ErrorCodes) NotFound(diagnostics string) *Issue {
	return w.Coded(404, "not-found", "NO_RECORD_FOUND", "No record found", diagnostics)
}

// MethodNotAllowed returns a 405 error. The response must also have an Allow header.
func (w ErrorCodes) MethodNotAllowed() *Issue {
	return w.Coded(405, "not-supported", "NOT_SUPPORTED", "Not supported", "The request method is not supported by this resource")
}

// UnsupportedType returns the 415 error for a body that is not of the accepted media type.
func (w ErrorCodes) UnsupportedType(accepted string) *Issue {
	return w.Coded(415, "not-supported", "UNSUPPORTED_MEDIA_TYPE", "Unsupported Media Type", "The content type must be "+accepted)
}

// Translate converts an issue from another catalogue to this code system. unknown means that the request timed out
// with an unknown outcome, and should be retried with the same X-Request-ID and body.
func (w ErrorCodes) Translate(i *Issue, unknown bool) *Issue {
	const retry = "Retry the request with the same X-Request-ID"
	switch {
	case unknown:
		return w.Coded(504, "transient", "TIMEOUT", "Timed out", "The request timed out. "+retry)
	case i.Status == 503 || i.Status == 504:
		return w.Coded(i.Status, "transient", "SERVICE_UNAVAILABLE", "Service unavailable", "The service is temporarily unavailable. "+retry)
	case i.Status == 429:
		return w.Coded(429, "throttled", "TOO_MANY_REQUESTS", "Too many requests", "Too many requests")
	case i.Status >= 500:
		return w.Coded(i.Status, "exception", "INTERNAL_SERVER_ERROR", "Unexpected internal server error", i.Diagnostics)
	}
	return &Issue{Status: i.Status, Severity: "error", Type: i.Type, Diagnostics: i.Diagnostics}
}

// maxQuotedBytes limits how much client input a response quotes.
const maxQuotedBytes = 256

// Truncate truncates client input for quoting in a response. It keeps at most 256 bytes, cuts at a character boundary
// and appends "...".
func Truncate(s string) string {
	if len(s) <= maxQuotedBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxQuotedBytes], "") + "..."
}

// GenericError returns a generic INVALID_VALUE error, for cases that have no code in the national catalogue. kind is the
// FHIR issue type.
func GenericError(status int, kind, diagnostics string) *Issue {
	return CatalogueCodes.Coded(status, kind, "INVALID_VALUE", "Provided value is invalid", diagnostics)
}
