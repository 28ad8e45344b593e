package immunisations

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/visibility"
)

// immunizationRule is the visibility rule of vaccinations. A caller's permissions further limit reads, searches and the
// record search to some vaccine types.
var immunizationRule = visibility.Rule{
	Type: "Immunization",
	Unrestricted: visibility.Read | visibility.RecordSearch | visibility.Export | visibility.PseudonymisedExport |
		visibility.Recall | visibility.WholeRecord,
	Restricted: visibility.Read | visibility.RecordSearch | visibility.Export | visibility.Recall |
		visibility.WholeRecord,
	VeryRestricted: visibility.Recall,
	Redact:         redactPlaces,
	Subject:        "patient",
	Pseudonymised: visibility.Projection{
		Mandatory: []string{"_status", "vaccineCode", "_occurrenceDateTime"},
		Elements: visibility.Elements{
			"status":             visibility.OneOf("completed", "entered-in-error", "not-done"),
			"vaccineCode":        visibility.Concept,
			"occurrenceDateTime": visibility.DateTime,
			"recorded":           visibility.DateTime,
			"primarySource":      visibility.Boolean,
			"site":               visibility.Concept,
			"route":              visibility.Concept,
			"doseQuantity":       visibility.Quantity,
			"reasonCode":         visibility.Concept,
			"performer":          visibility.Performers,
			"location":           visibility.Organisation,
			"protocolApplied": visibility.Object(visibility.Elements{
				"targetDisease": visibility.Concept, "doseNumberPositiveInt": visibility.Number,
			}, "_doseNumberPositiveInt"),
		},
	},
}

// Visibility returns the visibility rules of vaccinations.
func Visibility() []visibility.Rule { return []visibility.Rule{immunizationRule} }

// redactPlaces removes the location of a vaccination, and replaces the patient's postcode and the performing organisation
// with the placeholders that the national service uses.
func redactPlaces(resource *fhir.Value) {
	resource.Delete("location")
	for _, contained := range resource.Get("contained").List() {
		if contained.Get("resourceType").Str() == "Patient" {
			contained.Set("address", fhir.Array(fhir.Object("postalCode", "ZZ99 3CZ")))
		}
	}
	placeholder := fhir.Object("type", "Organization", "identifier", fhir.Object("system", odsSystem, "value", "N2N9I"))
	performers := fhir.Array(fhir.Object("actor", placeholder))
	for _, performer := range resource.Get("performer").List() {
		if isPractitioner(performer) { // Any other performer may name a place.
			actor := fhir.Object("reference", performer.Get("actor").Get("reference"))
			performers.Items = append(performers.Items, fhir.Object("actor", actor))
		}
	}
	resource.Set("performer", performers)
}
