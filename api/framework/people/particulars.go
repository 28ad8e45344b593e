package people

import (
	"cmp"
	"strings"

	"github.com/tidwall/gjson"
)

// Particulars are the current values of a stored Patient, for services that answer in another form than FHIR. Nothing is concealed
// in them.
type Particulars struct {
	// Named: there is a usual name, which Family and Given are of.
	Named  bool
	Family string
	Given  []string
	// Gender is FHIR's code; Birth is a FHIR date.
	Gender, Birth string
	// Housed: there is a home address, which Lines and Postcode are of.
	Housed   bool
	Lines    []string
	Postcode string
	// Practice is an ODS code in upper case.
	Practice string
	// Phones are all numbers. Mobile and Landline are the first of each kind, and Email the first address.
	Phones                  []string
	Mobile, Landline, Email string
}

// ParticularsOf reads a stored Patient.
func ParticularsOf(patient []byte) (p Particulars) {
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
			p.Named, p.Family, p.Given = name.Exists(), name.Get("family").Str, texts(name.Get("given"))
		case "address":
			home := value.Get(`#(use=="home")`)
			p.Housed, p.Lines, p.Postcode = home.Exists(), texts(home.Get("line")), home.Get("postalCode").Str
		case "generalPractitioner":
			p.Practice = strings.ToUpper(strings.TrimSpace(value.Get("0.identifier.value").Str))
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

// FirstGiven is the first given name, or "".
func (p Particulars) FirstGiven() string {
	if len(p.Given) == 0 {
		return ""
	}
	return p.Given[0]
}
