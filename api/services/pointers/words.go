package pointers

import (
	"vertebra/api/fhir"
)

// InOwnWords translates a server error to the record locator's codes, preserving its status.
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

// UnknownPath returns the 404 error for a path that has no route.
func UnknownPath() *Refusal {
	return refuse(404, "not-found", CodeBadRequest, "The requested path is not available")
}

// MethodNotAllowed returns the 405 error for an unsupported method.
func MethodNotAllowed() *Refusal {
	return refuse(405, "not-supported", CodeBadRequest, "The request method is not supported by this path")
}

// UnsupportedType returns the 415 error for a body that is not JSON.
func UnsupportedType() *Refusal {
	return refuse(415, "not-supported", CodeBadRequest, "The content type must be application/fhir+json")
}

// CheckContentType rejects a content type other than JSON. An empty one is accepted.
func CheckContentType(header string) error {
	if header == "" {
		return nil
	}
	if kind := fhir.MediaType(header); kind != "application/fhir+json" && kind != "application/json" {
		return UnsupportedType()
	}
	return nil
}
