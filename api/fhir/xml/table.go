package xml

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// Version converts the resources of one FHIR release.
type Version struct {
	release *schema.Release
}

// The releases that the services use.
var (
	STU3 = Version{schema.STU3}
	R4   = Version{schema.R4}
)

// jsonKind returns the JSON type of a primitive element.
func jsonKind(e *schema.Element) fhir.Kind {
	switch {
	case e.Kind == schema.Boolean:
		return fhir.KindBool
	case e.Kind.IsNumber():
		return fhir.KindNumber
	}
	return fhir.KindString
}

// canHold reports whether value can be represented in the JSON type of a primitive element.
func canHold(e *schema.Element, value string) bool {
	switch jsonKind(e) {
	case fhir.KindBool:
		return value == "true" || value == "false"
	case fhir.KindNumber:
		v, err := fhir.ParseJSON([]byte(value))
		return err == nil && v.Kind == fhir.KindNumber && v.Text == value
	}
	return value != ""
}
