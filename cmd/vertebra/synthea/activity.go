package synthea

import (
	"regexp"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

// idSystem is the system of Synthea's identifiers. Their values are resource IDs, which are unique across types.
const idSystem = "https://github.com/synthetichealth/synthea"

var (
	literalReference     = regexp.MustCompile(`^(?:urn:uuid:|[A-Z][A-Za-z]+/)([^/]+)$`)
	conditionalReference = regexp.MustCompile(`^[A-Z][A-Za-z]+\?identifier=([^|]+)\|(.+)$`)
)

func identifier(system, value string) *fhir.Value {
	return fhir.Object("system", system, "value", value)
}

// activity converts an Encounter, Condition, Procedure or Observation to a submitted line, in place.
func (all patients) activity(resource *fhir.Value) (*fhir.Value, error) {
	if _, found := all.find(resource.Get("subject")); !found {
		return nil, errNoPatient
	}
	id := resource.Get("id").Str()
	others := slices.DeleteFunc(resource.Get("identifier").List(), func(v *fhir.Value) bool {
		return v.Get("system").Str() == idSystem && v.Get("value").Str() == id
	})
	resource.Set("identifier", fhir.NewArray(slices.Insert(others, 0, identifier(idSystem, id))...))
	all.rewriteReferences(resource)
	return resource, nil
}

// rewriteReferences makes the references within v use identifiers, because the server assigns new resource IDs.
func (all patients) rewriteReferences(v *fhir.Value) {
	reference := v.Get("reference").Str()
	if p, found := all.find(v); found {
		*v = *fhir.Object("identifier", identifier(people.NumberSystem, p.number))
	} else if match := literalReference.FindStringSubmatch(reference); match != nil {
		v.Delete("reference")
		v.Set("identifier", identifier(idSystem, match[1]))
	} else if match := conditionalReference.FindStringSubmatch(reference); match != nil {
		v.Delete("reference")
		v.Set("identifier", identifier(match[1], match[2]))
	}
	for _, item := range v.Items {
		all.rewriteReferences(item)
	}
	for _, property := range v.Properties {
		all.rewriteReferences(property.Value)
	}
}
