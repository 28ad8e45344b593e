package people

import (
	"cmp"

	"github.com/tidwall/gjson"
)

// Demographics holds the current details of a stored Patient, for services whose responses are not FHIR. They are not
// redacted.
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
	// Phones lists all phone numbers. Mobile, Landline and Email are the first of each kind.
	Phones                  []string
	Mobile, Landline, Email string
}

// DemographicsOf reads a stored Patient.
func DemographicsOf(patient []byte) (p Demographics) {
	texts := func(list gjson.Result) (all []string) {
		for _, item := range list.Array() {
			all = append(all, item.Str)
		}
		return all
	}
	gjson.ParseBytes(patient).ForEach(func(member, value gjson.Result) bool {
		switch member.Str {
		case "gender":
			p.Gender = value.Str
		case "birthDate":
			p.Birth = value.Str
		case "name":
			name := value.Get(`#(use=="usual")`)
			p.HasName, p.Family, p.Given = name.Exists(), name.Get("family").Str, texts(name.Get("given"))
		case "address":
			home := value.Get(`#(use=="home")`)
			p.HasAddress, p.Lines, p.Postcode = home.Exists(), texts(home.Get("line")), home.Get("postalCode").Str
		case "telecom":
			for _, contact := range value.Array() {
				system, text := contact.Get("system").Str, contact.Get("value").Str
				switch {
				case text == "":
				case system == "email":
					p.Email = cmp.Or(p.Email, text)
				case system == "phone" && contact.Get("use").Str == "mobile":
					p.Phones, p.Mobile = append(p.Phones, text), cmp.Or(p.Mobile, text)
				case system == "phone":
					p.Phones, p.Landline = append(p.Phones, text), cmp.Or(p.Landline, text)
				}
			}
		}
		return true
	})
	return p
}

// FirstGiven returns the first given name, or "".
func (p Demographics) FirstGiven() string {
	if len(p.Given) == 0 {
		return ""
	}
	return p.Given[0]
}
