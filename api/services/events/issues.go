package events

import (
	"vertebra/api/fhir"
)

// words are the refusals that all STU3 services share.
func words() fhir.Words { return fhir.SpineWordsSTU3 }

// invalid is 400: a resource or a header that cannot be.
func invalid(diagnostics string) error {
	return words().Coded(400, "value", "INVALID_RESOURCE", "Resource is invalid", diagnostics)
}

func badCriteria(diagnostics string) error {
	return words().Coded(400, "value", "INVALID_VALUE", "Invalid value", diagnostics)
}

// TooLarge is 413: a message over its limit.
func TooLarge(most string) error {
	return words().Coded(413, "too-long", "INVALID_RESOURCE", "Resource is invalid", "The body is larger than "+most)
}

// noSubscription is 404.
func noSubscription() error { return words().NotFound("No subscription has that id") }
