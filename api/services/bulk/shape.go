package bulk

import (
	"bytes"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
)

// mandatory lists, for each type, the elements that _elements never removes.
var mandatory = map[string][]string{
	"DocumentReference": {"status", "content"}, "Immunization": {"status", "vaccineCode", "patient", "occurrence"},
	"MedicationRequest": {"status", "intent", "medication", "subject"}, "MedicationDispense": {"status", "medication"},
	"ServiceRequest": {"status", "intent", "subject"}, "Appointment": {"status", "participant"}, "Communication": {"status"},
	"Encounter": {"status", "class"}, "Condition": {"subject"}, "Procedure": {"status", "subject"}, "Observation": {"status", "code"},
	"DeviceUseStatement": {"status", "subject", "device", "contained"},
}

// choices lists the FHIR choice elements, whose names end in their type.
var choices = []string{"deceased", "multipleBirth", "occurrence", "medication", "onset", "abatement", "performed", "effective", "value"}

// subset returns a resource with only the requested and the mandatory elements. If no element of its type was requested,
// it returns the whole resource.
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
	contained := v.Get("contained")
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		element := strings.TrimPrefix(p.Name, "_")
		return !slices.ContainsFunc(names, func(name string) bool {
			return element == name || slices.Contains(choices, name) && strings.HasPrefix(element, name)
		})
	})
	if contained != nil && bytes.Contains(v.JSON(), []byte(`"reference":"#`)) {
		v.Set("contained", contained) // A local reference without its target is invalid.
	}
	meta := v.Get("meta")
	if meta == nil || meta.Properties == nil {
		meta = fhir.Object()
	}
	meta.Set("tag", fhir.Array(append(meta.Get("tag").List(), fhir.Object("system", "http://terminology.hl7.org/CodeSystem/v3-ObservationValue", "code", "SUBSETTED"))...))
	v.Set("meta", meta)
	return v.JSON()
}
