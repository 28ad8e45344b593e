package people

import (
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// Fields holds the undecoded values of a stored Patient's top-level fields, so that code that needs several of them
// scans the Patient once. The values alias the Patient, and are nil for absent fields.
type Fields struct {
	Name, Address, Telecom, Gender, BirthDate []byte

	practitioners, birthOrder []byte
}

// FieldsOf locates the fields of a stored Patient.
func FieldsOf(patient []byte) (f Fields) {
	for field, value := range fhir.RawFields(patient) {
		switch string(field) {
		case "name":
			f.Name = value
		case "address":
			f.Address = value
		case "telecom":
			f.Telecom = value
		case "gender":
			f.Gender = value
		case "birthDate":
			f.BirthDate = value
		case "generalPractitioner":
			f.practitioners = value
		case "multipleBirthInteger":
			f.birthOrder = value
		}
	}
	return f
}

// BirthOrder returns the patient's place in a multiple birth, or 0.
func (f Fields) BirthOrder() int { return int(gjson.ParseBytes(f.birthOrder).Int()) }
