package fhir

import (
	"errors"
	"mime"
)

// MediaType returns the lower-case media type of a Content-Type header without its parameters, or "" if it is
// malformed.
func MediaType(header string) string {
	kind, _, err := mime.ParseMediaType(header)
	if err != nil && !errors.Is(err, mime.ErrInvalidMediaParameter) {
		return ""
	}
	return kind
}
