package immunisations

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	fhirvalidate "vertebra/api/fhir/validate"
)

// contentRules apply to a vaccination that has passed the service's own stages of validation.
var contentRules = fhirvalidate.Rules{Release: schema.R4}

// checkContent returns an error that names every field of a vaccination that is not valid FHIR.
func checkContent(resource *fhir.Value) error {
	for _, code := range miscasedCodes(resource) { // checked in lower case, and stored as sent
		defer func(sent string) { code.Text = sent }(code.Text)
		code.Text = strings.ToLower(code.Text)
	}
	return contentRules.Check(resource).Reject(nil, func(faults fhirvalidate.Faults) *fhir.Issue {
		return newIssue(400, "invariant", "Validation errors: "+faults.Error())
	})
}

// miscasedCodes returns each use and type of the contained Patient's addresses that is not in lower case. Suppliers
// send "Home" and "Postal". The service accepts and returns them, but they are not valid FHIR.
func miscasedCodes(resource *fhir.Value) (codes []*fhir.Value) {
	for _, contained := range resource.Get("contained").List() {
		for _, address := range contained.Get("address").List() {
			for _, code := range [...]*fhir.Value{address.Get("use"), address.Get("type")} {
				if code.Str() != strings.ToLower(code.Str()) {
					codes = append(codes, code)
				}
			}
		}
	}
	return codes
}

// lowerAddressCodes converts the miscasedCodes of a vaccination to lower case.
func lowerAddressCodes(resource *fhir.Value) {
	for _, code := range miscasedCodes(resource) {
		code.Text = strings.ToLower(code.Text)
	}
}
