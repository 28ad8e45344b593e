package fhir

import "github.com/google/uuid"

// IsUUID reports whether s has the usual form of a UUID, with hyphens and without braces or a prefix.
func IsUUID(s string) bool { return len(s) == 36 && uuid.Validate(s) == nil }
