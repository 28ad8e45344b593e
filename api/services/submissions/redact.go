package submissions

import (
	"regexp"
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
)

// redactPlaces reduces the activity of a restricted patient to its clinical elements.
//
// It lists what is kept, because a place can be named in too many ways to list: locations, organisations, practitioners,
// extensions, notes, narratives, URLs and elements that FHIR does not define. The names and addresses of the places that
// it removes are also struck out of the texts that remain.
func redactPlaces(resource *fhir.Value) {
	source := resource.Clone()
	kept := map[string]bool{}
	var contained []*fhir.Value
	for _, one := range source.Get("contained").List() {
		kept["#"+one.Get("id").Str()] = clinicalElements[one.Get("resourceType").Str()] != nil
	}
	dropOtherReferences(resource, kept)
	for _, one := range resource.Get("contained").List() {
		contained = append(contained, clinicalPart(one))
	}
	*resource = *clinicalPart(resource) // The rules call Redact only for the submitted types.
	if list := fhir.Array(contained...); len(list.Items) > 0 {
		resource.Set("contained", list)
	}
	people.RedactPlaces(resource, source)
}

// clinicalPart returns the clinical elements of a resource, or nil for a type that has none.
func clinicalPart(resource *fhir.Value) *fhir.Value {
	resourceType := resource.Get("resourceType").Str()
	if clinicalElements[resourceType] == nil {
		return nil
	}
	return visibility.Projection{Elements: clinicalElements[resourceType], Mandatory: mandatoryElements[resourceType]}.Of(resource.JSON())
}

// clinicalReference matches a relative reference to a resource that is not a place. An absolute one names its server.
var clinicalReference = regexp.MustCompile(
	`^(Patient|Encounter|Condition|Procedure|Observation|Medication|Device|ServiceRequest)/[A-Za-z0-9.-]{1,64}$`)

// dropOtherReferences removes every reference except the clinical ones and those to the contained resources that are kept.
func dropOtherReferences(v *fhir.Value, kept map[string]bool) {
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		return p.Name == "reference" && !kept[p.Value.Str()] && !clinicalReference.MatchString(p.Value.Str())
	})
	for _, p := range v.Properties {
		dropOtherReferences(p.Value, kept)
	}
	for _, item := range v.Items {
		dropOtherReferences(item, kept)
	}
}

// The FHIR data types, without their extensions.
var (
	anyString = visibility.Text
	coding    = visibility.CodingWithText
	concept   = visibility.ConceptWithText
	quantity  = visibility.QuantityWithText
	interval  = visibility.Object(visibility.Elements{"low": quantity, "high": quantity})
	ratio     = visibility.Object(visibility.Elements{"numerator": quantity, "denominator": quantity})
	reference = visibility.Object(visibility.Elements{"reference": anyString})
)

// baseElements are kept of every type.
var baseElements = visibility.Elements{
	"resourceType": anyString,
	"id":           anyString,
	"meta":         visibility.Object(visibility.Elements{"lastUpdated": visibility.DateTime, "security": coding}),
	// The system and the assigner of an identifier name the provider.
	"identifier": visibility.Object(visibility.Elements{"value": anyString}),
	// A client must know that a modifier was there, even if it cannot see the value.
	"modifierExtension": visibility.Each(func(v gjson.Result) *fhir.Value {
		return fhir.Object("url", anyString(v.Get("url")), "extension", people.Masked().Get("extension"))
	}),
}

// activityElements are kept of every submitted type.
var activityElements = with(baseElements, visibility.Elements{
	"subject": visibility.Object(visibility.Elements{
		"reference":  anyString,
		"identifier": visibility.Object(visibility.Elements{"system": anyString, "value": anyString}),
	}),
	"status": anyString, "category": concept, "code": concept, "bodySite": concept, "reasonCode": concept,
	"reasonReference": reference, "encounter": reference, "basedOn": reference, "partOf": reference,
})

// resultElements are kept of an Observation and of each of its components.
var resultElements = visibility.Elements{
	"code": concept, "valueQuantity": quantity, "valueCodeableConcept": concept, "valueString": anyString,
	"valueBoolean": visibility.Boolean, "valueInteger": visibility.Number, "valueRange": interval, "valueRatio": ratio,
	"valueTime": anyString, "valueDateTime": visibility.DateTime, "valuePeriod": visibility.Period,
	"valueSampledData": visibility.Object(visibility.Elements{"origin": quantity, "period": visibility.Number,
		"factor": visibility.Number, "lowerLimit": visibility.Number, "upperLimit": visibility.Number,
		"dimensions": visibility.Number, "data": anyString}),
	"dataAbsentReason": concept, "interpretation": concept,
	"referenceRange": visibility.Object(visibility.Elements{"low": quantity, "high": quantity, "type": concept,
		"appliesTo": concept, "age": interval, "text": anyString}),
}

// clinicalElements lists, for the submitted types and the products that they contain, the elements that name no place.
var clinicalElements = map[string]visibility.Elements{
	"Encounter": with(activityElements, visibility.Elements{
		"class": coding, "type": concept, "serviceType": concept, "priority": concept, "period": visibility.Period,
		"length":        quantity,
		"statusHistory": visibility.Object(visibility.Elements{"status": anyString, "period": visibility.Period}, "_status", "period"),
		"classHistory":  visibility.Object(visibility.Elements{"class": coding, "period": visibility.Period}, "class", "period"),
		"diagnosis": visibility.Object(visibility.Elements{"condition": reference, "use": concept, "rank": visibility.Number},
			"condition"),
		"hospitalization": visibility.Object(visibility.Elements{"admitSource": concept, "reAdmission": concept,
			"dietPreference": concept, "specialArrangement": concept, "dischargeDisposition": concept}),
	}),
	"Condition": with(activityElements, visibility.Elements{
		"clinicalStatus": concept, "verificationStatus": concept, "severity": concept, "recordedDate": visibility.DateTime,
		"onsetDateTime": visibility.DateTime, "onsetPeriod": visibility.Period, "onsetAge": quantity, "onsetRange": interval,
		"abatementDateTime": visibility.DateTime, "abatementPeriod": visibility.Period, "abatementAge": quantity,
		"abatementRange": interval,
		"stage":          visibility.Object(visibility.Elements{"summary": concept, "assessment": reference, "type": concept}),
		"evidence":       visibility.Object(visibility.Elements{"code": concept, "detail": reference}),
	}),
	"Procedure": with(activityElements, visibility.Elements{
		"statusReason": concept, "performedDateTime": visibility.DateTime, "performedPeriod": visibility.Period,
		"performedAge": quantity, "performedRange": interval, "outcome": concept, "complication": concept,
		"complicationDetail": reference, "followUp": concept, "usedReference": reference, "usedCode": concept,
		"focalDevice": visibility.Object(visibility.Elements{"action": concept, "manipulated": reference}, "manipulated"),
	}),
	"Observation": with(with(activityElements, resultElements), visibility.Elements{
		"effectiveDateTime": visibility.DateTime, "effectivePeriod": visibility.Period, "effectiveInstant": visibility.DateTime,
		"issued": visibility.DateTime, "method": concept, "device": reference, "hasMember": reference, "derivedFrom": reference,
		"component": visibility.Object(resultElements, "code"),
	}),
	"Medication": with(baseElements, visibility.Elements{
		"code": concept, "status": anyString, "form": concept, "amount": ratio,
		"batch": visibility.Object(visibility.Elements{"lotNumber": anyString, "expirationDate": visibility.DateTime}),
	}),
	"Device": with(baseElements, visibility.Elements{
		"type": concept, "status": anyString, "manufacturer": anyString, "lotNumber": anyString, "serialNumber": anyString,
		"modelNumber": anyString, "manufactureDate": visibility.DateTime, "expirationDate": visibility.DateTime,
		"udiCarrier": visibility.Object(visibility.Elements{"deviceIdentifier": anyString, "carrierHRF": anyString}),
	}),
}
