package client

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"
)

// Patient is a view of a Patient resource. A field is empty if the record lacks it or the caller may not see it.
type Patient struct {
	// NHSNumber is the surviving number, which differs from the requested one after a merge.
	NHSNumber string
	// Version is the argument for UpdatePatient.
	Version string
	// Name is the current usual name. Names has all names, including former ones.
	Name  Name
	Names []Name
	// Gender is male, female, other or unknown.
	Gender string
	// BirthDate has the form 1987-10-21, 1987-10 or 1987.
	BirthDate string
	// Deceased is set if a death is recorded, with or without a date.
	Deceased bool
	// Address is the current home address.
	Address Address
	// Practice is the ODS code of the patient's GP practice.
	Practice string
	// Restricted is set if the record is marked as sensitive. Most callers then receive no address and no practice.
	Restricted bool
	// Raw is the data that was parsed.
	Raw json.RawMessage
}

// Name is one of a person's names.
type Name struct {
	// Use is the kind of name, such as usual, nickname or maiden.
	Use           string
	Prefix, Given []string
	Family        string
}

// String returns the given names followed by the family name.
func (n Name) String() string { return strings.TrimSpace(strings.Join(n.Given, " ") + " " + n.Family) }

// Address is a postal address.
type Address struct {
	// Lines omits empty lines.
	Lines    []string
	Postcode string
}

// ParsePatient returns a view of the body of ReadPatient or UpdatePatient, or of a result of SearchPatients.
func ParsePatient(data []byte) (Patient, error) {
	v, err := parseResource(data, "Patient")
	if err != nil {
		return Patient{}, err
	}
	p := Patient{
		NHSNumber: cmp.Or(identifierOf(v, nhsNumberSystem), v.Get("id").Str),
		Version:   v.Get("meta.versionId").Str,
		Name:      nameOf(currentWithUse(v.Get("name"), "usual")),
		Gender:    v.Get("gender").Str,
		BirthDate: v.Get("birthDate").Str,
		Deceased:  v.Get("deceasedDateTime").Exists() || v.Get("deceasedBoolean").Bool(),
		Raw:       data,
	}
	for _, name := range v.Get("name").Array() {
		p.Names = append(p.Names, nameOf(name))
	}
	home := currentWithUse(v.Get("address"), "home")
	p.Address = Address{Lines: stringsOf(home.Get("line")), Postcode: home.Get("postalCode").Str}
	if practice := v.Get("generalPractitioner.0.identifier"); !hasEnded(practice) {
		p.Practice = practice.Get("value").Str
	}
	labels := stringsOf(v.Get("meta.security.#.code"))
	p.Restricted = slices.Contains(labels, "R") || slices.Contains(labels, "V")
	return p, nil
}

func nameOf(v gjson.Result) Name {
	return Name{v.Get("use").Str, stringsOf(v.Get("prefix")), stringsOf(v.Get("given")), v.Get("family").Str}
}

// currentWithUse returns the first name or address with the given use whose period has not ended.
func currentWithUse(list gjson.Result, use string) gjson.Result {
	for _, item := range list.Array() {
		if item.Get("use").Str == use && !hasEnded(item) {
			return item
		}
	}
	return gjson.Result{}
}

// hasEnded reports whether an element's period ended before today, in UTC. The end may be only a year or a month.
func hasEnded(element gjson.Result) bool {
	end, today := element.Get("period.end").Str, time.Now().UTC().Format(time.DateOnly)
	precision := min(len(end), len(today))
	return end[:precision] < today[:precision]
}
