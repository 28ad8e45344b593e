package preferences

import (
	"vertebra/api/fhir"
)

// errorCodes holds the error codes of the STU3 services.
var errorCodes = fhir.SpineCodesSTU3

// idByClient returns the error for a new Consent that has an ID.
func idByClient() *fhir.Issue {
	return errorCodes.Coded(405, "forbidden", "MSG_RESOURCE_ID_FAIL", "Client is not permitted to assign an id",
		"An attempt has been made to create a new consent record that includes an id.")
}

// duplicate returns the error for a patient who already has a Consent.
func duplicate() *fhir.Issue {
	return errorCodes.Coded(422, "duplicate", "DUPLICATE_REJECTED", "Create would lead to creation of a duplicate resource",
		"The patient already has a consent record. Update that record.")
}

// invalid returns the error for a Consent that breaks the profile.
func invalid(reason, expression string) *fhir.Issue {
	i := errorCodes.Coded(422, "invalid", "INVALID_RESOURCE", "Invalid validation of resource", reason)
	if expression != "" {
		i.Expression = []string{expression}
	}
	return i
}

// notFound returns the error for an unknown ID or version.
func notFound() *fhir.Issue {
	return errorCodes.NotFound("No consent record was found for the given id")
}

// conflict returns the error for an If-Match header that is not the current version.
func conflict() *fhir.Issue {
	return errorCodes.Coded(412, "conflict", "VERSION_CONFLICT", "Version conflict", "The consent record has been changed meanwhile")
}
