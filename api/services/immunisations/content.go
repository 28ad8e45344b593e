package immunisations

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	fhirvalidate "vertebra/api/fhir/validate"
)

// contentRules apply to a vaccination that has passed the service's own stages of validation.
var contentRules = fhirvalidate.Rules{Release: schema.R4}

// checkContent returns an error that names every field of a vaccination that is not valid FHIR.
func checkContent(resource *fhir.Value) error {
	return contentRules.Check(resource).Reject(nil, func(faults fhirvalidate.Faults) *fhir.Issue {
		return newIssue(400, "invariant", "Validation errors: "+faults.Error())
	})
}
