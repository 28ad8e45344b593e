package pointers

import (
	"vertebra/api/fhir"
)

// translateIssue translates a server error to the record locator's codes, preserving its status.
func translateIssue(i *fhir.Issue) *RequestError {
	switch {
	case i.Coding.Code == string(CodeBeingIndexed):
		return &RequestError{Issues: []*fhir.Issue{i}}
	case i.Status == 503 || i.Status == 504:
		return reject(i.Status, "transient", CodeInternalError, "The service is temporarily unavailable. Please try again later.")
	case i.Status >= 500:
		return reject(i.Status, "exception", CodeInternalError, i.Diagnostics)
	case i.Status == 429:
		return reject(429, "throttled", CodeBadRequest, i.Diagnostics)
	case i.Status == 401:
		return reject(401, "forbidden", CodeAccessDenied, i.Diagnostics)
	case i.Status == 403:
		return reject(403, "forbidden", CodeAccessDenied, i.Diagnostics)
	}
	return reject(i.Status, i.Type, CodeBadRequest, i.Diagnostics)
}

// unknownPath returns the 404 error for a path that has no route.
func unknownPath() *RequestError {
	return reject(404, "not-found", CodeBadRequest, "The requested path is not available")
}

// methodNotAllowed returns the 405 error for an unsupported method.
func methodNotAllowed() *RequestError {
	return reject(405, "not-supported", CodeBadRequest, "The request method is not supported by this path")
}

// unsupportedType returns the 415 error for a body that is not JSON.
func unsupportedType() *RequestError {
	return reject(415, "not-supported", CodeBadRequest, "The content type must be application/fhir+json")
}

// checkContentType rejects a content type other than JSON. An empty one is accepted.
func checkContentType(header string) error {
	if header == "" {
		return nil
	}
	if kind := fhir.MediaType(header); kind != "application/fhir+json" && kind != "application/json" {
		return unsupportedType()
	}
	return nil
}
