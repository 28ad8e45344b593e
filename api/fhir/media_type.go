package fhir

import (
	"errors"
	"mime"
)

// MediaType is what a Content-Type says, in lower case and without version and charset; "" for one that cannot be read.
func MediaType(header string) string {
	kind, _, err := mime.ParseMediaType(header)
	if err != nil && !errors.Is(err, mime.ErrInvalidMediaParameter) {
		return ""
	}
	return kind
}
