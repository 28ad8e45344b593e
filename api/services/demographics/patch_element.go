package demographics

import (
	"strings"
	"unicode"

	"vertebra/api/fhir"
)

// wellFormed reports whether an element and its descendants have only the fields and JSON types of FHIR data types.
// Otherwise one client could make a Patient unreadable for clients with strict parsers.
func wellFormed(v *fhir.Value) bool {
	if !isObject(v) {
		return false
	}
	for _, p := range v.Properties {
		if !isMember(p.Name, p.Value) {
			return false
		}
	}
	return true
}

func isMember(name string, v *fhir.Value) bool {
	switch name {
	case "id", "url", "system", "version", "code", "display", "text", "value", "use", "reference",
		"city", "district", "state", "postalCode", "country":
		return isPrintable(v)
	case "start", "end", "valueDate", "valueDateTime":
		_, ok := fhir.ParseDateTime(v.Str())
		return ok
	case "valueInteger", "valuePositiveInt", "valueUnsignedInt", "valueDecimal":
		return v.Kind == fhir.KindNumber
	case "userSelected", "valueBoolean":
		return v.Kind == fhir.KindBool
	case "line":
		return all(v, isPrintable)
	case "coding", "relationship", "telecom":
		return all(v, wellFormed)
	case "extension":
		return all(v, func(e *fhir.Value) bool { return wellFormed(e) && !absent(e.Get("url")) })
	case "period", "identifier", "assigner", "valueAddress", "valueCodeableConcept", "valueCoding", "valueIdentifier",
		"valuePeriod", "valueReference":
		return wellFormed(v)
	case "type": // Identifier.type or Reference.type
		return isPrintable(v) || wellFormed(v)
	}
	return strings.HasPrefix(name, "value") && isPrintable(v)
}

// isPrintable reports whether v is a string without control characters, most of which FHIR and XML forbid.
func isPrintable(v *fhir.Value) bool {
	return isString(v) && !strings.ContainsFunc(v.Text, unicode.IsControl)
}
