package safeguarding

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// authorityScope is the scope of a local authority's token, whose organisation is the authority's code.
const authorityScope = "cpis:local-authority"

var policy = access.Policy{
	{Operation: "StorePlan", Application: access.Open, Scopes: []string{authorityScope}},
	{Operation: "FindPlans", Worker: access.Open, APIs: []string{"child-protection-information-sharing", "cpis"}},
}

// allow enforces the policy with the service's error texts. An upload also requires the caller's organisation.
func allow(operation string, caller access.Caller) error {
	stores := operation == "StorePlan"
	switch {
	case policy.Rule(operation).Allows(caller) && (!stores || caller.Organisation != ""):
		return nil
	case stores:
		return codes.Forbidden("Only a local authority may upload a plan")
	}
	return codes.Forbidden("Only a user may ask for plans")
}

var codes = fhir.SpineCodes
