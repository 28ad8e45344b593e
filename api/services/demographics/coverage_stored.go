package demographics

import (
	"golang.org/x/text/language"
	"golang.org/x/text/language/display"

	"vertebra/api/fhir"
)

// storedCoverage converts a valid Coverage to its stored form. It drops the constant type, marks the subscriber and beneficiary
// as patients, and adds the name of the issuing country.
func storedCoverage(resource *fhir.Value) *fhir.Value {
	resource.Delete("type")
	resource.Get("subscriber").Set("type", fhir.NewString("Patient"))
	resource.Get("beneficiary").Set("type", fhir.NewString("Patient"))
	assigner := resource.Get("identifier").At(0).Get("assigner")
	country, err := language.ParseRegion(assigner.Get("identifier").Get("value").Str())
	if err == nil && country.IsCountry() && assigner.Get("display") == nil && assigner.Get("identifier").Get("system").Str() == "urn:iso:std:iso:3166" {
		assigner.Set("display", fhir.NewString(display.English.Regions().Name(country)))
	}
	return resource
}
