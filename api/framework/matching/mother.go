package matching

import (
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// MotherOf returns the NHS number of a patient's mother, or "" unless the related persons name exactly one. A birth
// notification stores her.
func MotherOf(r record.Reader, patient record.Subject) (mother fhir.Number, err error) {
	for rec, err := range r.Scan(patient, record.RelatedPersons) {
		if err != nil {
			return "", err
		}
		related := gjson.ParseBytes(rec.Body)
		n, valid := fhir.ParseNumber(related.Get("patient.identifier.value").Str)
		if !valid || record.Subject(n) == patient || !related.Get(`relationship.0.coding.#(code=="MTH")`).Exists() {
			continue
		}
		if mother != "" && mother != n {
			return "", nil
		}
		mother = n
	}
	return mother, nil
}
