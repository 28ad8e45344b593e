package demographics

import (
	"github.com/tidwall/gjson"
	"golang.org/x/text/language"
	"golang.org/x/text/language/display"

	"vertebra/api/fhir"
)

// ignoredCoverageFields returns the paths of the fields of a valid Coverage that storedCoverage drops, unless they only
// say that it is an EHIC.
func ignoredCoverageFields(body []byte) []string {
	if kind := gjson.GetBytes(body, "type"); kind.IsObject() && kind.Get("coding.0.code").Str != "EHIC" {
		return []string{"Coverage.type"}
	}
	return nil
}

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
