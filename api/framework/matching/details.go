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
	// If set, BirthOrder and Mother tell apart the children of one day. [Matcher.Match] does not use them.
	BirthOrder int
	Mother     fhir.Number
}

// Name is one name of a person.
type Name struct {
	// Given is the first given name.
	Family, Given string
	// Further holds the other given names, separated by spaces. Searches ignore it.
	Further string
}

// NewName returns the name with a FHIR list of given names.
func NewName(family string, given []string) Name {
	if len(given) == 0 {
		return Name{Family: family}
	}
	return Name{Family: family, Given: given[0], Further: strings.Join(given[1:], " ")}
}

// known returns the name without wildcards and placeholders. A part without a letter or digit, such as "-", is absent.
func (n Name) known() Name {
	family, given := fold(n.Family), fold(n.Given)
	n.Family, n.Given = withoutWildcards(n.Family), withoutWildcards(n.Given)
	if family == "" || IsPlaceholderName(family) {
		n.Family = ""
	}
	switch {
	case given == "":
		return Name{Family: n.Family}
	case mayHavePlaceholder(given):
		if IsPlaceholderName(family + " " + given) { // Unknown Male
			n.Family = ""
		}
		return NewName(n.Family, parseGivenNames(n.Given+" "+n.Further).words)
	}
	return n
}

// Probe holds the criteria of one search: the details with just one of their names.
type Probe struct {
	Name
	Gender, Birth, Postcode string
}

// Index searches for patients. Its methods are pure. They match former names and addresses as well as current ones, and
// ignore the postcode of a restricted patient.
type Index interface {
	// Exact returns the query for people that meet every criterion, ignoring case, accents and spaces. Of the given
	// name, the first word is enough.
	Exact(p Probe, limit int) *index.Query
	// Fuzzy returns the query of a fuzzy trace.
	Fuzzy(p Probe, limit int) *index.Query
	// Near returns the query for the people who may be near matches of a person with one postcode and a full birth date.
	// It is too broad if one node finds more than MaxResidents there. Unlike the others, it ignores former addresses.
	Near(person Resident) *index.Query
	// Residents returns the query for everyone at a postcode, with the limit MaxResidents.
	Residents(postcode string) *index.Query
	// Compare scores one stored Patient against a probe, reading from a view of its shard.
	Compare(r record.Reader, patient record.Record, p Probe) (Fit, error)
	// AddIdentity adds the names, postcodes and birth dates of one stored Patient to an identity.
	AddIdentity(r record.Reader, patient record.Record, to *Identity) error
}

// Fit holds the scores of a person for a probe, each from 0 to 1.
type Fit struct {
	// Score is that of a fuzzy trace; 0 where it would not find the person.
	Score                                  float64
	Family, Given, Birth, Gender, Postcode float64
}

func withoutWildcards(text string) string { return strings.ReplaceAll(text, "*", " ") }

// names returns the names that are not empty. A later name takes a missing part from the first, because a maiden name
// alone would fit the person's twin sister in full.
func (d Details) names() (all []Name) {
	if d.HasPhoneticName() {
		d.Names = d.Names[1:]
	}
	for _, name := range d.Names[:min(len(d.Names), MaxNames)] {
		name = name.known()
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
		p := Probe{Name: Name{Family: name.Family, Given: name.Given}, Gender: knownGender(d.Gender), Birth: d.Birth}
		if knownPostcode(d.Postcode) != "" {
			p.Postcode = withoutWildcards(d.Postcode)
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

// exactProbes returns the probes that have both names and a full birth date.
func (d Details) exactProbes() []Probe {
	if _, full := fhir.ParseDay(d.Birth); !full {
		return nil
	}
	return slices.DeleteFunc(d.probes(), Probe.lacksName)
}

func (p Probe) lacksName() bool { return p.Family == "" || p.Given == "" }

// HasPlaceholder reports whether a name or the postcode is a placeholder, and so counts as not sent.
func (d Details) HasPlaceholder() bool {
	return IsPlaceholderPostcode(d.Postcode) || slices.ContainsFunc(d.Names, Name.hasPlaceholder) || d.HasPhoneticName()
}

func (n Name) hasPlaceholder() bool { return IsPlaceholderName(n.Family) || IsPlaceholderName(n.Given) }
