package demographics

import (
	"golang.org/x/text/language"
	"golang.org/x/text/language/display"

	"vertebra/api/fhir"
)

// asKept is a Coverage that was read without error as it is stored and answered (contract 1.11): without its type, which
// is always the same, and with what the service adds. Who is covered is a patient, and a country has a name.
func asKept(resource *fhir.Value) *fhir.Value {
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
