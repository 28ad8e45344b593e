package validate

import (
	"strings"

	"vertebra/api/fhir"
)

// routingExtension ends the URL of the extension by which an event message is routed to subscribers.
const routingExtension = "/Extension-RoutingDemographics-1"

// person is the NHS number that all others in a write are compared with.
type person struct {
	number string
	// source names the field that the number came from.
	source string
}

// findPerson chooses the authoritative NHS number of a write, so that a fault points at the field that deviates. It
// prefers a Patient to the subject of a resource, and looks only at the resource itself, its entries and the resources
// that it contains. If it finds none, the walker uses the first number that it visits.
func findPerson(root *fhir.Value) person {
	var subject person
	consider := func(resource *fhir.Value) (patient person) {
		if resource.Get("resourceType").Str() == "Patient" {
			for _, identifier := range resource.Get("identifier").List() {
				if number := nhsNumber(identifier); number != "" {
					return person{number, "Patient.identifier"}
				}
			}
		}
		for _, name := range [...]string{"subject", "patient"} {
			if subject.number == "" {
				subject = person{nhsNumber(resource.Get(name).Get("identifier")), "the first subject or patient"}
			}
		}
		return person{}
	}
	if patient := consider(root); patient.number != "" {
		return patient
	}
	for _, entry := range root.Get("entry").List() {
		if patient := consider(entry.Get("resource")); patient.number != "" {
			return patient
		}
	}
	for _, contained := range root.Get("contained").List() {
		if patient := consider(contained); patient.number != "" {
			return patient
		}
	}
	return subject
}

// nhsNumber returns the value of an identifier if its system is that of NHS numbers, and "" otherwise.
func nhsNumber(identifier *fhir.Value) string {
	_, system, _ := strings.Cut(identifier.Get("system").Str(), "://")
	if !strings.EqualFold(system, "fhir.nhs.uk/Id/nhs-number") && !strings.EqualFold(system, "fhir.nhs.net/Id/nhs-number") {
		return ""
	}
	return normalise(identifier.Get("value").Str())
}

// normalise removes the spaces or hyphens from an NHS number that is written in groups.
func normalise(value string) string {
	if len(value) > 10 {
		if number, ok := fhir.ReadNumber(value); ok {
			return string(number)
		}
	}
	return value
}

// samePerson checks that an identifier has the NHS number of the write, if it has one. field is the path from the
// current position to the identifier's value.
func (w *walker) samePerson(identifier *fhir.Value, field string) {
	w.sameNumber(nhsNumber(identifier), field)
}

func (w *walker) sameNumber(number, field string) {
	switch {
	case number == "" || w.rules.SeveralNumbers:
	case w.person.number == "":
		w.person = person{number, "an earlier field"}
	case number != w.person.number:
		w.report(OnePatient, field, false, "differs from the NHS number in "+w.person.source)
	}
}

// routing checks the NHS number in the routing extension of an event message.
func (w *walker) routing(extension *fhir.Value) {
	for _, part := range extension.Get("extension").List() {
		if part.Get("url").Str() == "nhsNumber" {
			number := normalise(part.Get("valueIdentifier").Get("value").Str())
			w.sameNumber(number, "extension('nhsNumber').valueIdentifier.value")
		}
	}
}
