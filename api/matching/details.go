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

// Details are what a client knows of a person. Texts may be written in any case, with or without accents.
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

// Name is a family name and the first given name.
type Name struct{ Family, Given string }

// Probe is the details with one of their names: what one search asks for.
type Probe struct {
	Name
	Gender, Birth, Postcode string
}

// Index is the search for people. Its methods are pure. They take former names and addresses for current ones, and ignore the
// postcode where a person is restricted.
type Index interface {
	// Exact asks for the people who have all that the probe names, case, accents and blanks aside.
	Exact(p Probe, limit int) *index.Query
	// Fuzzy asks for the people that a fuzzy trace finds.
	Fuzzy(p Probe, limit int) *index.Query
	// Compare holds a probe against one stored Patient, on a view of its shard.
	Compare(r record.Reader, patient record.Record, p Probe) (Fit, error)
}

// Fit says how well a probe fits a person. The numbers are from 0 to 1.
type Fit struct {
	// Score is that of a fuzzy trace; 0 where it would not find the person.
	Score                                  float64
	Family, Given, Birth, Gender, Postcode float64
	// SoundsAlike: the family name or the first given name is equal or sounds alike.
	SoundsAlike bool
}

// probes returns a probe for each different name. A text without a letter or digit, such as "-", counts as absent.
func (d Details) probes() []Probe {
	meant := func(text string) string {
		if index.Fold(text) == "" {
			return ""
		}
		return strings.ReplaceAll(text, "*", " ") // no wildcard
	}
	var all []Probe
	for _, name := range d.Names[:min(len(d.Names), MaxNames)] {
		p := Probe{Name: Name{meant(name.Family), meant(name.Given)}, Birth: d.Birth, Postcode: meant(d.Postcode)}
		if d.Gender == "male" || d.Gender == "female" {
			p.Gender = d.Gender
		}
		switch {
		case p.Name == Name{}:
			continue
		// A maiden name alone would fit the person's twin sister in full.
		case len(all) > 0 && p.Given == "":
			p.Given = all[0].Given
		case len(all) > 0 && p.Family == "":
			p.Family = all[0].Family
		}
		if !slices.Contains(all, p) {
			all = append(all, p)
		}
	}
	return all
}

// fuzzyProbes returns the probes of the algorithmic step; none where it cannot be tried.
func (d Details) fuzzyProbes() []Probe {
	probes := d.probes()
	if _, full := fhir.ParseDay(d.Birth); !full || len(probes) == 0 || probes[0].Gender == "" && probes[0].Postcode == "" {
		return nil
	}
	return probes
}

// nearly reports whether two FHIR dates have two of day, month and year in common, or are equal but for day and month being
// swapped.
func nearly(a, b string) bool {
	x, y := strings.Split(a, "-"), strings.Split(b, "-")
	same := 0
	for i := range min(len(x), len(y)) {
		if x[i] == y[i] {
			same++
		}
	}
	return same >= 2 || len(x) == 3 && len(y) == 3 && x[0] == y[0] && x[1] == y[2] && x[2] == y[1]
}
