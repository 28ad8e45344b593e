package history

import (
	"slices"
	"strconv"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// Versions returns the lines that load the patient: the earlier versions, oldest first, and then the patient as package
// people generates them. There is one for each version that the Patient claims, and one for each change in the span.
func (p *Patient) Versions(span Span) ([][]byte, error) {
	lines := [][]byte{p.person.AppendLine(nil)}
	if !p.person.Live {
		return lines, nil
	}
	earlier := int(gjson.GetBytes(p.person.Resource, "meta.versionId").Int()) - 1
	for range p.events(streamVersions, p.use/20, span) {
		earlier++
	}
	patient, err := fhir.ParseJSON(p.person.Resource)
	if err != nil {
		return nil, err
	}
	for version := earlier; version > 0; version-- {
		p.undoChange(patient, version)
		patient.Get("meta").Set("versionId", fhir.NewString(strconv.Itoa(version)))
		lines = append(lines, append(patient.AppendJSON([]byte(`{"resource":`)), `,"pds":{"earlier":true}}`...))
	}
	slices.Reverse(lines)
	return lines, nil
}

// undoChange turns a Patient into the given version, which precedes it.
func (p *Patient) undoChange(patient *fhir.Value, version int) {
	rng := p.generator.rng(streamVersions, p.index, ^uint64(version))
	phone, practice := patient.Get("telecom").At(0), patient.Get("generalPractitioner").At(0).Get("identifier")
	switch draw := rng.IntN(10); {
	case patient.Get("deceasedDateTime") != nil:
		patient.Delete("deceasedDateTime")
		patient.Delete("extension")
	case draw < 4 && phone.Get("system").Str() == "phone":
		phone.Set("value", fhir.NewString("01632"+digits(rng, 6)))
	case draw < 6 && practice != nil && p.generator.people.Mark() == "": // a marked patient stays in their own practice
		practice.Set("value", fhir.NewString(pick(rng, "A", "C", "F", "M", "P")+"8"+digits(rng, 4)))
	default:
		former, home, lines := addressOf(p.generator.people.Person(rng.IntN(donors))), patient.Get("address").At(0),
			fhir.NewArray()
		for _, line := range former.lines {
			lines.Items = append(lines.Items, fhir.NewString(line))
		}
		home.Set("line", lines)
		home.Set("postalCode", fhir.NewString(former.postcode))
		home.Delete("extension")
	}
}
