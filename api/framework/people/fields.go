package people

import (
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// Fields holds the undecoded values of a stored Patient's top-level fields, so that code that needs several of them
// scans the Patient once. The values alias the Patient, and are nil for absent fields.
type Fields struct {
	Name, Address, Telecom, Gender, BirthDate []byte

	practitioners, birthOrder, extensions, deathDate, deceased []byte
}

// FieldsOf locates the fields of a stored Patient by scanning it. [VersionOf] is faster, but needs the whole record.
func FieldsOf(patient []byte) (f Fields) {
	for field, value := range fhir.RawFields(patient) {
		f.set(field, value)
	}
	return f
}

func (f *Fields) set(field, value []byte) {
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
	case "extension":
		f.extensions = value
	case "deceasedDateTime":
		f.deathDate = value
	case "deceasedBoolean":
		f.deceased = value
	}
}

// BirthOrder returns the patient's place in a multiple birth, or 0.
func (f Fields) BirthOrder() int { return int(gjson.ParseBytes(f.birthOrder).Int()) }
