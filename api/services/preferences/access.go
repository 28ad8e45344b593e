package preferences

import (
	"slices"

	"vertebra/api/framework/access"
)

// table is who may do what: a user in the role may all, nobody else any. A patient sets a
// preference through an application with such a user, and says so as OptOutSource.
var table = access.Table{
	{Operation: "FindConsent", Worker: access.Open, APIs: apis},
	{Operation: "ReadConsent", Worker: access.Open, APIs: apis},
	{Operation: "ReadConsentHistory", Worker: access.Open, APIs: apis},
	{Operation: "ReadConsentVersion", Worker: access.Open, APIs: apis},
	{Operation: "CreateConsent", Worker: access.Open, APIs: apis},
	{Operation: "UpdateConsent", Worker: access.Open, APIs: apis},
}

// apis are the names under which scopes are for the service.
var apis = []string{"national-data-opt-out"}

// RoleCode is the role that a user needs: what a person prefers is recorded by those
// whose work that is, and is nothing that care needs to know.
const RoleCode = "R8010"

// Allow reports, as an error, that the caller may not use the operation.
func Allow(operation string, caller access.Caller) error {
	if table.Line(operation).Admits(caller) && slices.Contains(caller.Roles, RoleCode) {
		return nil
	}
	return words.Forbidden("Only a user with the role " + RoleCode + " may use the national data opt-out")
}
