package matching

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/index"
	"vertebra/storage/record"
)

// MaxNames bounds the names of one match: each costs a search.
const MaxNames = 10

// Details describe the person that a client is looking for. Case and accents are ignored.
type Details struct {
	Number fhir.Number
	// Names begin with the current one. A later one that has only a family or a given name takes the other from the first.
	Names []Name
	// Gender is male or female. Anything else counts as none.
	Gender string
	// Birth is a FHIR date, which may lack the day or the month.
	Birth    string
	Postcode string
}

// Name is one name of a person.
type Name struct {
	// Given is the first given name.
	Family, Given string
	// Further holds the other given names, separated by spaces. Searches ignore it.
	Further string
}

// Probe holds the criteria of one search: the details with just one of their names.
type Probe struct {
	Name
	Gender, Birth, Postcode string
}

// Index searches for patients. Its methods are pure. They match former names and addresses as well as current ones, and
// ignore the postcode of a restricted patient.
type Index interface {
	// Exact returns the query for people that meet every criterion, ignoring case, accents and spaces.
	Exact(p Probe, limit int) *index.Query
	// Fuzzy returns the query of a fuzzy trace.
	Fuzzy(p Probe, limit int) *index.Query
	// Compare scores one stored Patient against a probe, reading from a view of its shard.
	Compare(r record.Reader, patient record.Record, p Probe) (Fit, error)
	// AddIdentity adds the names and postcodes of one stored Patient to an identity.
	AddIdentity(r record.Reader, patient record.Record, to *Identity) error
	// SoundsAlike reports whether a fuzzy search takes two names for homophones.
	SoundsAlike(a, b string) bool
}

// Fit holds the scores of a person for a probe, each from 0 to 1.
type Fit struct {
	// Score is that of a fuzzy trace; 0 where it would not find the person.
	Score                                  float64
	Family, Given, Birth, Gender, Postcode float64
}

// searchable returns the text without wildcards. A text without a letter or digit, such as "-", counts as absent.
func searchable(text string) string {
	if index.Fold(text) == "" {
		return ""
	}
	return strings.ReplaceAll(text, "*", " ")
}

// names returns the names that are not empty. A later name takes a missing part from the first, because a maiden name
// alone would fit the person's twin sister in full.
func (d Details) names() (all []Name) {
	for _, name := range d.Names[:min(len(d.Names), MaxNames)] {
		name.Family, name.Given = searchable(name.Family), searchable(name.Given)
		switch {
		case name.Family == "" && name.Given == "":
			continue
		case len(all) > 0 && name.Given == "":
			name.Given, name.Further = all[0].Given, all[0].Further
		case len(all) > 0 && name.Family == "":
			name.Family = all[0].Family
		}
		all = append(all, name)
	}
	return all
}

// probes returns a probe for each distinct name.
func (d Details) probes() (all []Probe) {
	for _, name := range d.names() {
		p := Probe{Name: Name{Family: name.Family, Given: name.Given}, Birth: d.Birth, Postcode: searchable(d.Postcode)}
		if isBinary(d.Gender) {
			p.Gender = d.Gender
		}
		if !slices.Contains(all, p) {
			all = append(all, p)
		}
	}
	return all
}

// details returns the probe as details with a single name.
func (p Probe) details() Details {
	return Details{Names: []Name{p.Name}, Gender: p.Gender, Birth: p.Birth, Postcode: p.Postcode}
}

// fuzzyProbes returns the probes of the algorithmic step; none where it cannot be tried.
func (d Details) fuzzyProbes() []Probe {
	probes := d.probes()
	if _, full := fhir.ParseDay(d.Birth); !full || len(probes) == 0 || probes[0].Gender == "" && probes[0].Postcode == "" {
		return nil
	}
	return probes
}

// datesNearlyEqual reports whether two FHIR dates have two of day, month and year in common, or are equal but for day and month being
// swapped.
func datesNearlyEqual(a, b string) bool {
	x, y := strings.Split(a, "-"), strings.Split(b, "-")
	same := 0
	for i := range min(len(x), len(y)) {
		if x[i] == y[i] {
			same++
		}
	}
	return same >= 2 || len(x) == 3 && len(y) == 3 && x[0] == y[0] && x[1] == y[2] && x[2] == y[1]
}
