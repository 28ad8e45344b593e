package pointers

import (
	"vertebra/api/fhir"
)

// InOwnWords says an issue of the edge as this service says things: in its catalogue,
// with the status and the diagnostics as they are.
func InOwnWords(i *fhir.Issue) *Refusal {
	switch {
	case i.Status == 503 || i.Status == 504:
		return refuse(i.Status, "transient", CodeInternalError, "The service is temporarily unavailable. Please try again later.")
	case i.Status >= 500:
		return refuse(i.Status, "exception", CodeInternalError, i.Diagnostics)
	case i.Status == 429:
		return refuse(429, "throttled", CodeBadRequest, i.Diagnostics)
	case i.Status == 401:
		return refuse(401, "forbidden", CodeAccessDenied, i.Diagnostics)
	case i.Status == 403:
		return refuse(403, "forbidden", CodeAccessDenied, i.Diagnostics)
	}
	return refuse(i.Status, i.Type, CodeBadRequest, i.Diagnostics)
}

// UnknownPath: the service has no such path.
func UnknownPath() *Refusal {
	return refuse(404, "not-found", CodeBadRequest, "The requested path is not available")
}

// MethodNotAllowed: the path is the service's, the method is not. The answer carries Allow.
func MethodNotAllowed() *Refusal {
	return refuse(405, "not-supported", CodeBadRequest, "The request method is not supported by this path")
}

// UnsupportedType refuses a body that is not JSON (contract 2.2).
func UnsupportedType() *Refusal {
	return refuse(415, "not-supported", CodeBadRequest, "The content type must be application/fhir+json")
}

// CheckContentType reports, as an error, that a body is not JSON. A body that does not
// say what it is in is read as JSON.
func CheckContentType(header string) error {
	if header == "" {
		return nil
	}
	if kind := fhir.MediaType(header); kind != "application/fhir+json" && kind != "application/json" {
		return UnsupportedType()
	}
	return nil
}
