package implants

import (
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
)

const identifiedPaths = visibility.Read | visibility.RecordSearch | visibility.WholeRecord | visibility.Export |
	visibility.Recall

var implantRule = visibility.Rule{
	Type:           resourceType,
	Unrestricted:   identifiedPaths | visibility.PseudonymisedExport,
	Restricted:     identifiedPaths,
	VeryRestricted: visibility.Recall,
	Redact:         redactPlaces,
	Parties:        sourceParty,
	Subject:        "subject",
	Pseudonymised: visibility.Projection{Elements: visibility.Elements{
		"status":       visibility.OneOf(active, removed),
		"timingPeriod": visibility.Period,
		"bodySite":     visibility.Concept,
		"reasonCode":   visibility.Concept,
		"source":       visibility.Organisation,
		"contained":    visibility.Each(keepModel),
		"device":       func(gjson.Result) *fhir.Value { return fhir.Object("reference", "#device") },
	}},
}

// Visibility returns the visibility rule of implants.
func Visibility() []visibility.Rule { return []visibility.Rule{implantRule} }

// sourceParty returns the organisation that wrote a record. The service sets source from the caller's token.
func sourceParty(resource *fhir.Value) people.Parties {
	return people.Parties{Organisation: resource.Get("source").Get("identifier").Get("value").Str()}
}

// keepModel reduces a contained Device to its model. It replaces the id, which may be the serial number.
func keepModel(device gjson.Result) *fhir.Value {
	gtin, ok := service.ParseGTIN(device.Get("udiCarrier.0.deviceIdentifier").Str)
	if !ok {
		return nil
	}
	return fhir.Object("resourceType", "Device", "id", "device",
		"udiCarrier", fhir.Array(fhir.Object("deviceIdentifier", gtin)), "type", visibility.Concept(device.Get("type")))
}

// redactPlaces keeps only the elements that describe the device and its use. Any other may name the hospital.
func redactPlaces(resource *fhir.Value) {
	keep := func(v *fhir.Value, names ...string) {
		if v != nil {
			v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool { return !slices.Contains(names, p.Name) })
		}
	}
	keep(resource, "resourceType", "id", "meta", "contained", "status", "subject", "timingPeriod", "recordedOn", "device",
		"bodySite", "reasonCode")
	keep(resource.Get("meta"), "versionId", "lastUpdated")
	keep(resource.Get("subject"), "identifier")
	keep(resource.Get("device"), "reference")
	devices := slices.DeleteFunc(resource.Get("contained").List(), isNoDevice)
	for _, device := range devices {
		keep(device, "resourceType", "id", "udiCarrier", "status", "manufacturer", "manufactureDate", "expirationDate",
			"lotNumber", "serialNumber", "deviceName", "modelNumber", "partNumber", "type", "safety")
	}
	resource.Set("contained", fhir.NewArray(devices...))
}
