package events

import (
	"vertebra/api/fhir"
)

// words returns the error codes of STU3 services.
func words() fhir.Words { return fhir.SpineWordsSTU3 }

// invalid returns the 400 error for an invalid resource.
func invalid(diagnostics string) error {
	return words().Coded(400, "value", "INVALID_RESOURCE", "Resource is invalid", diagnostics)
}

func badCriteria(diagnostics string) error {
	return words().Coded(400, "value", "INVALID_VALUE", "Invalid value", diagnostics)
}

// TooLarge returns the 413 error for a body that exceeds a limit.
func TooLarge(most string) error {
	return words().Coded(413, "too-long", "INVALID_RESOURCE", "Resource is invalid", "The body is larger than "+most)
}

func noSubscription() error { return words().NotFound("No subscription has that id") }
