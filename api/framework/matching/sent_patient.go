package matching

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

// DetailsOf returns the details in a Patient that a client has sent.
func DetailsOf(patient *fhir.Value) Details {
	d := Details{Gender: strings.ToLower(strings.TrimSpace(patient.Get("gender").Str())), Birth: strings.TrimSpace(patient.Get("birthDate").Str())}
	for _, identifier := range patient.Get("identifier").List() {
		if n, valid := fhir.ReadNumber(NumberIn(identifier)); valid && d.Number == "" && identifier.Get("system") != nil {
			d.Number = n
		}
	}
	// Matching treats the first name in the list, and the postcode, as current.
	var former []Name
	for _, name := range patient.Get("name").List() {
		var given []string
		for _, one := range name.Get("given").List() {
			given = append(given, clip(one.Str()))
		}
		n := NewName(clip(name.Get("family").Str()), given)
		if use := name.Get("use").Str(); use == "old" || use == "maiden" {
			former = append(former, n)
		} else {
			d.Names = append(d.Names, n)
		}
	}
	d.Names = append(d.Names, former...)
	d.Names = d.Names[:min(len(d.Names), MaxNames)]
	for _, address := range patient.Get("address").List() {
		if code, home := clip(address.Get("postalCode").Str()), address.Get("use").Str() == "home"; code != "" && (home || d.Postcode == "") {
			d.Postcode = code
			if home {
				break
			}
		}
	}
	return d
}

// clip trims a search value and truncates it, with the same limit as the batch trace.
func clip(text string) string {
	const most = 100
	if text = strings.TrimSpace(text); len(text) <= most {
		return text
	}
	runes := []rune(text)
	return string(runes[:min(len(runes), most)])
}

// NumberIn returns an identifier's value if its system is absent or that of NHS numbers, and otherwise "".
func NumberIn(identifier *fhir.Value) string {
	value := identifier.Get("value")
	if system := strings.TrimSpace(identifier.Get("system").Str()); value == nil || value.Kind == fhir.KindNull || system != "" && !strings.EqualFold(system, people.NumberSystem) {
		return ""
	}
	return strings.TrimSpace(value.Text) // may be a JSON number
}
