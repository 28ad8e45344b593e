package preferences

import (
	"vertebra/api/fhir"
)

// words are those of the STU3 services.
var words = fhir.SpineWordsSTU3

// IDByClient: a client sent an id with a new preference (contract 4.1).
func IDByClient() *fhir.Issue {
	return words.Coded(405, "forbidden", "MSG_RESOURCE_ID_FAIL", "Client is not permitted to assign an id",
		"An attempt has been made to create a new consent record that includes an id.")
}

// Duplicate: the person has a preference already; it is changed, not made again.
func Duplicate() *fhir.Issue {
	return words.Coded(422, "duplicate", "DUPLICATE_REJECTED", "Create would lead to creation of a duplicate resource",
		"The patient already has a consent record. Update that record.")
}

// Invalid: the resource is not as the contract has it.
func Invalid(reason, expression string) *fhir.Issue {
	i := words.Coded(422, "invalid", "INVALID_RESOURCE", "Invalid validation of resource", reason)
	if expression != "" {
		i.Expression = []string{expression}
	}
	return i
}

// Unknown: there is no preference of that id, or none of that version.
func Unknown() *fhir.Issue { return words.NotFound("No consent record was found for the given id") }

// Conflict: If-Match names another version than the current one.
func Conflict() *fhir.Issue {
	return words.Coded(412, "conflict", "VERSION_CONFLICT", "Version conflict", "The consent record has been changed meanwhile")
}
