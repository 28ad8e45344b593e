package matching

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

const (
	// MaxResidents is the most patients that a postcode can have and still give near matches. A larger one belongs to an
	// institution, or stands in for an unknown address.
	MaxResidents = 1000
	// maxPostcodes bounds the postcodes of one patient that are compared: each costs a search.
	maxPostcodes = 4
)

// Resident holds the details by which near matches are found: a person's usual name, and where they live now.
type Resident struct {
	Name Name
	// Gender is a FHIR code, and Birth a FHIR date.
	Gender, Birth string
	BirthOrder    int
	// Postcodes are in lower case and without spaces. None is a placeholder.
	Postcodes  []string
	Restricted bool
}

// Resident returns the details with only their current name.
func (d Details) Resident() Resident {
	r := Resident{Gender: d.Gender, Birth: d.Birth, BirthOrder: d.BirthOrder, Postcodes: addPostcode(nil, d.Postcode)}
	if len(d.Names) > 0 {
		r.Name = d.Names[0]
	}
	return r
}

// ResidentOf returns the details of a stored Patient. A merged or invalidated one has only postcodes, and so is no
// one's near match.
func ResidentOf(patient record.Record, now time.Time) (Resident, error) {
	version, err := people.VersionOf(patient)
	if err != nil {
		return Resident{}, err
	}
	var r Resident
	if version.Status.State == people.Live {
		p := version.Demographics()
		r = Resident{
			Name: NewName(p.Family, p.Given), Gender: p.Gender, Birth: p.Birth, BirthOrder: version.BirthOrder(),
			Restricted: version.Security != people.Unrestricted,
		}
	}
	r.Postcodes = CurrentPostcodes(version.Fields, now)
	return r, nil
}

// CurrentPostcodes returns the postcodes of a Patient's addresses that have not ended, as a Resident has them.
func CurrentPostcodes(patient people.Fields, now time.Time) (postcodes []string) {
	for address := range fhir.RawItems(patient.Address) {
		var postcode string
		ended := false
		for field, value := range fhir.RawFields(address) {
			switch string(field) {
			case "postalCode":
				postcode = fhir.RawText(value)
			case "use":
				ended = ended || fhir.RawText(value) == "old"
			case "period":
				last, ends := calendar.Parse(fhir.StringField(value, "end"))
				ended = ended || ends && !now.Before(last.End)
			}
		}
		if !ended && len(postcodes) < maxPostcodes {
			postcodes = addPostcode(postcodes, postcode)
		}
	}
	return postcodes
}

func addPostcode(postcodes []string, postcode string) []string {
	postcode = strings.ToLower(withoutSpaces(postcode))
	if knownPostcode(postcode) == "" || slices.Contains(postcodes, postcode) {
		return postcodes
	}
	return append(postcodes, postcode)
}

// IsNearMatch reports whether two people at one postcode differ in just one detail, in a way that often makes a second
// record of one person. It is pure and symmetric. A near match is only ever shown to a user, who decides.
func IsNearMatch(a, b Resident) bool {
	if len(a.Birth) != len(time.DateOnly) || len(b.Birth) != len(time.DateOnly) {
		return false
	}
	birth := compareDates(a.Birth, b.Birth)
	if !birth.agrees() || a.Restricted || b.Restricted {
		return false
	}
	isShared := func(postcode string) bool { return slices.Contains(b.Postcodes, postcode) }
	order := compareValues(knownOrder(a.BirthOrder), knownOrder(b.BirthOrder))
	if !slices.ContainsFunc(a.Postcodes, isShared) || order == conflict {
		return false
	}

	// A placeholder becomes an absent name, which agrees with nothing.
	x, y := a.Name.known(), b.Name.known()
	// Comparing names is most of the cost, so it happens only where the other details leave a match possible.
	family := func() agreement { return compareSpelling(fold(x.Family), fold(y.Family)) }
	given := func() agreement {
		sent, recorded := parseGivenNames(x.Given+" "+x.Further), parseGivenNames(y.Given+" "+y.Further)
		return compareGivenNames(sent, recorded).firstGiven
	}
	gendersAgree := a.Gender == b.Gender && a.Gender != "" && a.Gender != "unknown"
	switch {
	case birth != equal:
		return gendersAgree && family().agrees() && given().agrees()
	case a.Gender != b.Gender:
		return family() == equal && given() == equal
	case family() != equal:
		return gendersAgree && given() == equal
	}
	return gendersAgree && given().isUnknown()
}

// HasBirthOrder reports whether the person has a known place among the children of one delivery.
func (r Resident) HasBirthOrder() bool { return knownOrder(r.BirthOrder) != 0 }

// IsSameBirth reports whether two children of one mother are a near match, whatever their other details. It is pure
// and symmetric.
func IsSameBirth(a, b Resident) bool {
	x, xKnown := fhir.ParseDay(a.Birth)
	y, yKnown := fhir.ParseDay(b.Birth)
	return a.HasBirthOrder() && a.BirthOrder == b.BirthOrder && xKnown && yKnown && x.Sub(y).Abs() <= 24*time.Hour
}
