package safeguarding

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// AuthorityScope is what a local authority's token holds. Its organisation is the
// authority's code.
const AuthorityScope = "cpis:local-authority"

// table is who may do what: a local authority uploads plans, a user asks for them, and
// nobody else does either.
var table = access.Table{
	{Operation: "StorePlan", Application: access.Open, Needs: []string{AuthorityScope}},
	{Operation: "FindPlans", Worker: access.Open, APIs: []string{"child-protection-information-sharing", "cpis"}},
}

// Allow reports, as an error, that the caller may not use the operation. Of a local authority it has to be known which.
func Allow(operation string, caller access.Caller) error {
	stores := operation == "StorePlan"
	switch {
	case table.Line(operation).Admits(caller) && (!stores || caller.Organisation != ""):
		return nil
	case stores:
		return words.Forbidden("Only a local authority may upload a plan")
	}
	return words.Forbidden("Only a user may ask for plans")
}

// words are those of the R4 services.
var words = fhir.SpineWords
