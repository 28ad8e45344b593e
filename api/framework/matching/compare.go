package matching

import (
	"slices"
	"strings"
)

// agreement says whether a detail is unknown, conflicts or agrees, and how closely. Where a side has several values,
// such as former names, the greatest agreement counts.
type agreement int

const (
	// notSent and notRecorded mean that the detail is unknown: one side lacks it, or has a placeholder.
	notSent agreement = iota
	notRecorded
	conflict
	// oneLetterOff also describes a birth date with one wrong or missing part.
	oneLetterOff
	soundsAlike
	equal
)

func (a agreement) isUnknown() bool { return a < conflict }

func (a agreement) agrees() bool { return a > conflict }

// differs reports whether the client sent a value that the record does not have exactly.
func (a agreement) differs() bool { return a != notSent && a != equal }

// distance says how well names identify a person when nothing else does. A greater value is closer.
type distance int

const (
	far      distance = iota // unknown, or possibly another name
	misspelt                 // one slip in all
	exact
)

func distanceOf(a, b string) distance {
	switch {
	case a == "" || b == "":
		return far
	case withoutSpaces(a) == withoutSpaces(b):
		return exact
	case isMisspelling(a, b):
		return misspelt
	}
	return far
}

// plus returns the distance of two names together.
func (d distance) plus(other distance) distance { return max(far, d+other-exact) }

// Comparison describes how a client's details agree with one person. It decides nothing: each use has its own
// threshold, in thresholds.go.
type Comparison struct {
	number, family, gender, birth, postcode, birthOrder, mother agreement
	givenComparison
	familyDistance distance
	// bothUnnamed means that both sides have no given name, or the same placeholder for it.
	bothUnnamed bool
}

// Compare compares details with a person. It is pure. The NHS numbers on both sides must be surviving ones.
func Compare(d Details, person Identity) Comparison {
	if person.hasOnlyPhoneticName() {
		person.Families, person.Givens = nil, nil
	}
	c := Comparison{
		number:     compareValues(d.Number, person.Number),
		gender:     compareValues(knownGender(d.Gender), knownGender(person.Gender)),
		birth:      compareDates(d.Birth, person.Birth),
		birthOrder: compareValues(knownOrder(d.BirthOrder), knownOrder(person.BirthOrder)),
		mother:     compareValues(d.Mother, person.Mother),
	}
	if sent := knownPostcode(d.Postcode); sent != "" && !person.Restricted {
		for _, recorded := range orMissing(person.Postcodes) {
			if recorded == d.Postcode {
				c.postcode = equal
				break
			}
			c.postcode = max(c.postcode, compareValues(sent, knownPostcode(recorded)))
		}
	}
	for _, name := range d.names() {
		givenText := strings.TrimSpace(name.Given + " " + name.Further)
		family, given := fold(name.Family), parseGivenNames(givenText)
		for _, recorded := range orMissing(person.Families) {
			if recorded = fold(recorded); recorded != family && IsPlaceholderName(recorded) {
				recorded = ""
			}
			c.family = max(c.family, compareSpelling(family, recorded))
			c.familyDistance = max(c.familyDistance, distanceOf(family, recorded))
		}
		for _, recorded := range orMissing(person.Givens) {
			theirs := given
			if !strings.EqualFold(recorded, givenText) {
				theirs = parseGivenNames(recorded)
			}
			c.givenComparison = c.closest(compareGivenNames(given, theirs))
		}
	}
	if c.firstGiven == notSent && len(d.Names) > 0 {
		sent := compact(d.Names[0].Given + d.Names[0].Further)
		c.bothUnnamed = slices.ContainsFunc(orMissing(person.Givens), func(g string) bool { return compact(g) == sent })
	}
	return c
}

// orMissing returns the values, or one empty value if there are none.
func orMissing(values []string) []string {
	if len(values) == 0 {
		return []string{""}
	}
	return values
}

// compareValues compares a detail that has no variants. Its zero value is unknown.
func compareValues[T comparable](sent, recorded T) agreement {
	var unknown T
	switch {
	case sent == unknown:
		return notSent
	case recorded == unknown:
		return notRecorded
	case sent == recorded:
		return equal
	}
	return conflict
}

// compareDates compares FHIR dates. They nearly agree if one contains the other, if they share two of day, month and
// year, or if day and month are swapped.
func compareDates(sent, recorded string) agreement {
	if exactly := compareValues(sent, recorded); exactly != conflict {
		return exactly
	}
	x, xParts := splitDate(sent)
	y, yParts := splitDate(recorded)
	parts, same := min(xParts, yParts), 0
	for i := range parts {
		if x[i] == y[i] {
			same++
		}
	}
	if same >= min(parts, 2) || parts == 3 && x[0] == y[0] && x[1] == y[2] && x[2] == y[1] {
		return oneLetterOff
	}
	return conflict
}

// splitDate returns the year, month and day of a FHIR date, and how many of them it has.
func splitDate(date string) (parts [3]string, count int) {
	for more := true; more && count < len(parts); count++ {
		parts[count], date, more = strings.Cut(date, "-")
	}
	return parts, count
}

func knownGender(gender string) string {
	if gender != "male" && gender != "female" {
		return ""
	}
	return gender
}

// knownOrder drops the codes 8 (not applicable) and 9 (not known).
func knownOrder(order int) int {
	if order < 1 || order > 7 {
		return 0
	}
	return order
}

func knownPostcode(postcode string) string {
	if postcode = compact(postcode); IsPlaceholderPostcode(postcode) {
		return ""
	}
	return postcode
}
