package bulk

import (
	"slices"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/service"
)

// A release without names is made anew from what is listed here. So an element that is not is left out.

// keep returns what is kept of a value; nil for nothing.
type keep func(gjson.Result) *fhir.Value

// members keeps the named members of an object, and of each in a list.
func members(kept map[string]keep) keep {
	var self keep
	self = func(v gjson.Result) *fhir.Value {
		out, list := fhir.Object(), v.IsArray()
		if list {
			out = fhir.Array()
		}
		v.ForEach(func(name, item gjson.Result) bool {
			if list {
				if item := self(item); item != nil {
					out.Items = append(out.Items, item)
				}
			} else if k := kept[name.Str]; k != nil && v.IsObject() {
				if item := k(item); item != nil {
					out.Set(name.Str, item)
				}
			}
			return v.Type == gjson.JSON && (list || v.IsObject())
		})
		if len(out.Items)+len(out.Properties) == 0 {
			return nil
		}
		return out
	}
	return self
}

// text keeps a string that passes a check.
func text(is func(string) bool) keep {
	return func(v gjson.Result) *fhir.Value {
		if v.Type != gjson.String || !is(v.Str) {
			return nil
		}
		return fhir.NewString(v.Str)
	}
}

func number(v gjson.Result) *fhir.Value {
	if v.Type != gjson.Number && !v.IsBool() {
		return nil
	}
	parsed, _ := fhir.ParseJSON([]byte("[" + v.Raw + "]")) // it is JSON
	return parsed.At(0)
}

const odsSystem = "https://fhir.nhs.uk/Id/ods-organization-code"

var (
	anyText = text(func(s string) bool { return s != "" })
	word    = text(func(s string) bool {
		return s != "" && !strings.ContainsFunc(s, func(c rune) bool { return !unicode.IsLower(c) && c != '-' })
	})
	moment  = text(func(s string) bool { _, ok := fhir.ParseDateTime(s); return ok })
	coding  = members(map[string]keep{"system": anyText, "code": anyText, "display": anyText})
	concept = members(map[string]keep{"coding": coding})
	period  = members(map[string]keep{"start": moment, "end": moment})
	amount  = members(map[string]keep{"value": number, "comparator": anyText, "unit": anyText, "system": anyText, "code": anyText})
	actor   = members(map[string]keep{"actor": organisations, "onBehalfOf": organisations})
	result  = map[string]keep{"code": concept, "valueQuantity": amount, "valueCodeableConcept": concept, "valueBoolean": number, "valueInteger": number, "interpretation": concept}
)

// organisations keeps references that are by ODS code.
var organisations = members(map[string]keep{"identifier": func(v gjson.Result) *fhir.Value {
	if code := v.Get("value").Str; v.Get("system").Str == odsSystem && code != "" {
		return fhir.Object("system", odsSystem, "value", code)
	}
	return nil
}})

// released are the elements of each type but Patient, and under which name it refers to the person.
var released = map[string]struct {
	person string
	keep
}{
	"DocumentReference": {"subject", members(map[string]keep{"status": word, "docStatus": word, "type": concept, "category": concept, "date": moment, "author": organisations, "custodian": organisations})},
	"Immunization": {"patient", members(map[string]keep{"status": word, "vaccineCode": concept, "occurrenceDateTime": moment, "recorded": moment, "primarySource": number,
		"site": concept, "route": concept, "doseQuantity": amount, "reasonCode": concept, "performer": actor, "location": organisations,
		"protocolApplied": members(map[string]keep{"targetDisease": concept, "doseNumberPositiveInt": number})})},
	"MedicationRequest":  {"subject", members(map[string]keep{"status": word, "intent": word, "medicationCodeableConcept": concept, "authoredOn": moment, "requester": organisations, "courseOfTherapyType": concept})},
	"MedicationDispense": {"subject", members(map[string]keep{"status": word, "medicationCodeableConcept": concept, "type": concept, "quantity": amount, "whenHandedOver": moment, "performer": actor})},
	"ServiceRequest": {"subject", members(map[string]keep{"status": word, "intent": word, "priority": word, "category": concept, "code": concept, "reasonCode": concept,
		"authoredOn": moment, "occurrenceDateTime": moment, "occurrencePeriod": period, "requester": organisations, "performer": organisations})},
	"Appointment":   {"participant", members(map[string]keep{"status": word, "serviceCategory": concept, "serviceType": concept, "specialty": concept, "start": moment, "end": moment, "created": moment})},
	"Communication": {"subject", members(map[string]keep{"status": word, "category": concept, "sent": moment})},
	"Encounter": {"subject", members(map[string]keep{"status": word, "class": coding, "type": concept, "serviceType": concept, "priority": concept, "period": period,
		"length": amount, "reasonCode": concept, "serviceProvider": organisations})},
	"Condition": {"subject", members(map[string]keep{"clinicalStatus": concept, "verificationStatus": concept, "category": concept, "severity": concept, "code": concept,
		"bodySite": concept, "onsetDateTime": moment, "onsetPeriod": period, "abatementDateTime": moment, "recordedDate": moment})},
	"Procedure": {"subject", members(map[string]keep{"status": word, "category": concept, "code": concept, "performedDateTime": moment, "performedPeriod": period,
		"reasonCode": concept, "bodySite": concept, "outcome": concept, "performer": actor})},
	"Observation": {"subject", members(map[string]keep{"status": word, "category": concept, "code": concept, "effectiveDateTime": moment, "effectivePeriod": period,
		"effectiveInstant": moment, "issued": moment, "valueQuantity": amount, "valueCodeableConcept": concept, "valueBoolean": number, "valueInteger": number,
		"interpretation": concept, "bodySite": concept, "method": concept, "performer": organisations, "component": members(result)})},
}

// withoutNames returns a resource of the person of n as a release without names has it.
func withoutNames(one service.Resource, n fhir.Number, p Pseudonyms, purpose string) []byte {
	out := fhir.Object("resourceType", one.Type, "id", p.ID(one.Type, one.ID))
	if one.Type != "Patient" {
		of := released[one.Type]
		if kept := of.keep(gjson.ParseBytes(one.Body)); kept != nil {
			out.Properties = append(out.Properties, kept.Properties...)
		}
		person := fhir.Object("reference", "Patient/"+p.ID("Patient", string(n)))
		if one.Type == "Appointment" {
			person = fhir.Array(fhir.Object("actor", person, "status", "accepted"))
		}
		out.Set(of.person, person)
		return out.JSON()
	}
	out.Set("identifier", fhir.Array(fhir.Object("system", "urn:vertebra:pseudonym:"+p.Name(), "value", p.OfNumber(n))))
	gjson.ParseBytes(one.Body).ForEach(func(name, v gjson.Result) bool {
		var kept *fhir.Value
		switch name.Str {
		case "gender":
			kept = word(v)
		case "birthDate":
			kept = fhir.NewString(v.Str[:min(len(v.Str), len("2006"))])
		case "deceasedDateTime":
			kept = fhir.NewString(v.Str[:min(len(v.Str), len("2006-01"))])
		case "address":
			if code := outward(v.Get(`#(use=="home").postalCode`).Str); code != "" && len(code) <= 4 {
				kept = fhir.Array(fhir.Object("postalCode", code))
			}
		case "generalPractitioner":
			if purpose == "planning" {
				kept = organisations(v)
			}
		}
		if kept != nil {
			out.Set(name.Str, kept)
		}
		return true
	})
	return out.JSON()
}

// mandatory are the elements that a resource of any of the types cannot be without, if it has them.
var mandatory = map[string][]string{
	"DocumentReference": {"status", "content"}, "Immunization": {"status", "vaccineCode", "patient", "occurrence"},
	"MedicationRequest": {"status", "intent", "medication", "subject"}, "MedicationDispense": {"status", "medication"},
	"ServiceRequest": {"status", "intent", "subject"}, "Appointment": {"status", "participant"}, "Communication": {"status"},
	"Encounter": {"status", "class"}, "Condition": {"subject"}, "Procedure": {"status", "subject"}, "Observation": {"status", "code"},
}

// choices are the elements whose names end in their type.
var choices = []string{"deceased", "multipleBirth", "occurrence", "medication", "onset", "abatement", "performed", "effective", "value"}

// subset returns a resource with the elements that were asked for and those that it must have. If none were asked for of its type,
// it has all.
func subset(one service.Resource, elements []string) []byte {
	var names []string
	for _, element := range elements {
		if of, name, typed := strings.Cut(element, "."); !typed {
			names = append(names, element)
		} else if of == one.Type {
			names = append(names, name)
		}
	}
	if names == nil {
		return one.Body
	}
	names = slices.Concat(names, mandatory[one.Type], []string{"resourceType", "id", "meta", "modifierExtension"})
	v, err := fhir.ParseJSON(one.Body)
	if err != nil { // it was parsed before it was stored
		v = fhir.Object("resourceType", one.Type, "id", one.ID)
	}
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			return p.Name == name || p.Name == "_"+name || slices.Contains(choices, name) && strings.HasPrefix(p.Name, name)
		})
	})
	meta := v.Get("meta")
	if meta == nil || meta.Properties == nil {
		meta = fhir.Object()
	}
	meta.Set("tag", fhir.Array(append(meta.Get("tag").List(), fhir.Object("system", "http://terminology.hl7.org/CodeSystem/v3-ObservationValue", "code", "SUBSETTED"))...))
	v.Set("meta", meta)
	return v.JSON()
}
