package preferences

import (
	"slices"

	"vertebra/api/framework/access"
)

// policy is the access policy. Patients have no direct access: a user with RoleCode records their preference.
var policy = access.Policy{
	{Operation: "FindConsent", Worker: access.Open, APIs: apis},
	{Operation: "ReadConsent", Worker: access.Open, APIs: apis},
	{Operation: "ReadConsentHistory", Worker: access.Open, APIs: apis},
	{Operation: "ReadConsentVersion", Worker: access.Open, APIs: apis},
	{Operation: "CreateConsent", Worker: access.Open, APIs: apis},
	{Operation: "UpdateConsent", Worker: access.Open, APIs: apis},
}

// apis lists the API names whose scopes cover the service.
var apis = []string{"national-data-opt-out"}

// RoleCode is the role that a user needs. Clinicians have no access, because an opt-out does not affect care.
const RoleCode = "R8010"

// Allow returns an error if the caller may not use the operation.
func Allow(operation string, caller access.Caller) error {
	if policy.Rule(operation).Allows(caller) && slices.Contains(caller.Roles, RoleCode) {
		return nil
	}
	return errorCodes.Forbidden("Only a user with the role " + RoleCode + " may use the national data opt-out")
}
