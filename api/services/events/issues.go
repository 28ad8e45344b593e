package events

import (
	"vertebra/api/fhir"
)

// errorCodes returns the error codes of STU3 services.
func errorCodes() fhir.ErrorCodes { return fhir.SpineCodesSTU3 }

// invalid returns the 400 error for an invalid resource.
func invalid(diagnostics string) error {
	return errorCodes().Coded(400, "value", "INVALID_RESOURCE", "Resource is invalid", diagnostics)
}

func badCriteria(diagnostics string) *fhir.Issue {
	return errorCodes().Coded(400, "value", "INVALID_VALUE", "Invalid value", diagnostics)
}

// tooLarge returns the 413 error for a body that exceeds a limit.
func tooLarge(most string) error {
	return errorCodes().Coded(413, "too-long", "INVALID_RESOURCE", "Resource is invalid", "The body is larger than "+most)
}

func noSubscription() error { return errorCodes().NotFound("No subscription has that id") }
