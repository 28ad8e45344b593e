package people

import "vertebra/api/fhir"

// Demographics holds the current details of a stored Patient, for services whose responses are not FHIR. They are not
// redacted. See also [Contacts].
type Demographics struct {
	// HasName reports that there is a usual name, from which Family and Given come.
	HasName bool
	Family  string
	Given   []string
	// Gender is FHIR's code; Birth is a FHIR date.
	Gender, Birth string
	// HasAddress reports that there is a home address, from which Lines and Postcode come.
	HasAddress bool
	Lines      []string
	Postcode   string
}

// DemographicsOf reads a stored Patient.
func DemographicsOf(patient []byte) Demographics { return FieldsOf(patient).Demographics() }

// Demographics decodes the patient's current details.
func (f Fields) Demographics() Demographics {
	p := Demographics{Gender: fhir.RawText(f.Gender), Birth: fhir.RawText(f.BirthDate)}
	p.Family, p.Given, p.HasName = firstWithUse(f.Name, "usual", "family", "given")
	p.Postcode, p.Lines, p.HasAddress = firstWithUse(f.Address, "home", "postalCode", "line")
	return p
}

// firstWithUse returns a text and a list of texts from the first name or address with the given use.
func firstWithUse(items []byte, use, textField, listField string) (text string, list []string, found bool) {
	for item := range fhir.RawItems(items) {
		fields := threeFields(item, "use", textField, listField)
		if fhir.RawText(fields[0]) != use {
			continue
		}
		for value := range fhir.RawItems(fields[2]) {
			list = append(list, fhir.RawText(value))
		}
		return fhir.RawText(fields[1]), list, true
	}
	return "", nil, false
}

// threeFields returns the undecoded values of three fields of an object. It stops reading once it has them.
func threeFields(object []byte, a, b, c string) (values [3][]byte) {
	for field, value := range fhir.RawFields(object) {
		switch string(field) {
		case a:
			values[0] = value
		case b:
			values[1] = value
		case c:
			values[2] = value
		}
		if values[0] != nil && values[1] != nil && values[2] != nil {
			break
		}
	}
	return values
}

// FirstGiven returns the first given name, or "".
func (p Demographics) FirstGiven() string {
	if len(p.Given) == 0 {
		return ""
	}
	return p.Given[0]
}
