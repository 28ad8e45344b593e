package preferences

import (
	"vertebra/api/fhir"
)

// words holds the error codes of the STU3 services.
var words = fhir.SpineWordsSTU3

// IDByClient returns the error for a new Consent that has an ID.
func IDByClient() *fhir.Issue {
	return words.Coded(405, "forbidden", "MSG_RESOURCE_ID_FAIL", "Client is not permitted to assign an id",
		"An attempt has been made to create a new consent record that includes an id.")
}

// Duplicate returns the error for a patient who already has a Consent.
func Duplicate() *fhir.Issue {
	return words.Coded(422, "duplicate", "DUPLICATE_REJECTED", "Create would lead to creation of a duplicate resource",
		"The patient already has a consent record. Update that record.")
}

// Invalid returns the error for a Consent that breaks the profile.
func Invalid(reason, expression string) *fhir.Issue {
	i := words.Coded(422, "invalid", "INVALID_RESOURCE", "Invalid validation of resource", reason)
	if expression != "" {
		i.Expression = []string{expression}
	}
	return i
}

// Unknown returns the error for an unknown ID or version.
func Unknown() *fhir.Issue { return words.NotFound("No consent record was found for the given id") }

// Conflict returns the error for an If-Match header that is not the current version.
func Conflict() *fhir.Issue {
	return words.Coded(412, "conflict", "VERSION_CONFLICT", "Version conflict", "The consent record has been changed meanwhile")
}
