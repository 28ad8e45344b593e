package rest

import (
	"fmt"

	"vertebra/api/fhir"
)

// Error returns an issue without a coding. kind is the FHIR issue type.
func Error(status int, kind, diagnostics string) *fhir.Issue {
	return &fhir.Issue{Status: status, Severity: "error", Type: kind, Diagnostics: diagnostics}
}

// Invalid returns the error for a missing or malformed element or parameter, which diagnostics must name.
func Invalid(diagnostics string) error { return Error(400, "invalid", diagnostics) }

// Forbidden returns the error for a caller who lacks permission.
func Forbidden(diagnostics string) error { return Error(403, "forbidden", diagnostics) }

// OtherPatient returns the error for a patient who names another patient's record.
func OtherPatient() error { return Forbidden("The token is for another patient") }

// NotFound returns the error for a resource that does not exist or is hidden from the caller.
func NotFound(resourceType string) error { return Error(404, "not-found", "No such "+resourceType) }

// Stale returns the error for an If-Match header that does not name the stored version.
func Stale() error { return Error(409, "conflict", "If-Match does not name the current version") }

// BusinessRule returns the error for a well-formed request that the service's rules do not allow.
func BusinessRule(diagnostics string) error { return Error(422, "business-rule", diagnostics) }

// TooMany returns the error for a request that exceeds a limit on the number of things.
func TooMany(limit int, things string) error {
	return Error(422, "too-costly", fmt.Sprintf("The limit is %d %s", limit, things))
}
