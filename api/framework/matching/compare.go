package matching

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/index"
)

// Identity holds the current and former details of a person, against which a client's details are compared.
type Identity struct {
	Families []string
	// Givens has the given names of each of the person's names, separated by spaces.
	Givens []string
	// Postcodes is empty for a restricted person.
	Postcodes []string
	// Gender is the current FHIR code, and Birth a FHIR date.
	Gender, Birth string
}

// likeness grades how close two names are. A greater value is closer.
type likeness int

const (
	different likeness = iota
	oneLetterOff
	soundsAlike
	equal
)

// maxGivenWords bounds how many given names of one name are compared.
const maxGivenWords = 16

// comparison describes how a client's details agree with one person. Where either side has several names, each
// likeness is that of the closest pair.
type comparison struct {
	// hasGiven and hasFamily report which names the client sent.
	hasGiven, hasFamily bool
	family              likeness
	// firstGiven compares the first given names of both sides. anyGiven compares the client's first given name with
	// every given name of the person.
	firstGiven, anyGiven likeness
	// furtherConflict is set if both sides have further given names and none of them agrees.
	furtherConflict bool
	genderConflict  bool
	// postcode is set if the client sent one of the person's postcodes.
	postcode bool
}

// comparer compares details with a person. The function reports whether two names sound alike.
type comparer func(a, b string) bool

// compare compares the details with a person.
func (alike comparer) compare(d Details, person Identity) (c comparison) {
	c.genderConflict = isBinary(d.Gender) && isBinary(person.Gender) && d.Gender != person.Gender
	if sent := compact(d.Postcode); sent != "" {
		c.postcode = slices.ContainsFunc(person.Postcodes, func(p string) bool { return compact(p) == sent })
	}
	furtherAgree := false
	for _, name := range d.names() {
		c.hasFamily, c.hasGiven = c.hasFamily || name.Family != "", c.hasGiven || name.Given != ""
		for _, family := range person.Families {
			c.family = max(c.family, alike.grade(name.Family, family))
		}
		sent := givenWords(name.Given + " " + name.Further)
		if name.Given == "" || len(sent) == 0 {
			continue
		}
		for _, given := range person.Givens {
			recorded := givenWords(given)
			first, sentRest, recordedRest := alike.gradeFirst(sent, recorded)
			c.firstGiven = max(c.firstGiven, first)
			for _, one := range slices.Concat(recorded, splitHyphens(recorded)) {
				c.anyGiven = max(c.anyGiven, first, alike.grade(sent[0], one))
			}
			if len(sentRest) > 0 && len(recordedRest) > 0 {
				c.furtherConflict = true
				furtherAgree = furtherAgree || alike.anyAgree(splitHyphens(sentRest), splitHyphens(recordedRest))
			}
		}
	}
	c.furtherConflict = c.furtherConflict && !furtherAgree
	return c
}

// givenConflict reports whether the client sent a first given name that resembles none of the person's given names.
func (c comparison) givenConflict() bool { return c.hasGiven && c.anyGiven == different }

// nameDiffers reports whether a family name or first given name that the client sent is not exactly the person's.
func (c comparison) nameDiffers() bool {
	return c.hasFamily && c.family != equal || c.hasGiven && c.firstGiven != equal
}

// grade compares two names, ignoring case, accents, punctuation and spaces.
func (alike comparer) grade(a, b string) likeness {
	x, y := compact(a), compact(b)
	switch {
	case x == "" || y == "":
		return different
	case x == y:
		return equal
	case alike(a, b):
		return soundsAlike
	case isOneLetterOff(x, y):
		return oneLetterOff
	}
	return different
}

// gradeFirst compares the first given names of two lists, and returns the names that follow them. One side may write
// as two words what the other writes as one, as in Anne Marie and Anne-Marie.
func (alike comparer) gradeFirst(a, b []string) (first likeness, restA, restB []string) {
	if len(a) == 0 || len(b) == 0 {
		return different, nil, nil
	}
	joins := func(two []string, one string) bool {
		return len(two) > 1 && !isInitial(two[1]) && compact(two[0]+two[1]) == compact(one)
	}
	switch {
	case joins(a, b[0]):
		return equal, a[2:], b[1:]
	case joins(b, a[0]):
		return equal, a[1:], b[2:]
	}
	return alike.grade(a[0], b[0]), a[1:], b[1:]
}

// anyAgree reports whether a name of one list equals, sounds like or is the initial of a name of the other.
func (alike comparer) anyAgree(a, b []string) bool {
	abbreviates := func(initial, name string) bool {
		return isInitial(initial) && strings.HasPrefix(compact(name), compact(initial))
	}
	for _, x := range a {
		for _, y := range b {
			if alike.grade(x, y) >= soundsAlike || abbreviates(x, y) || abbreviates(y, x) {
				return true
			}
		}
	}
	return false
}

// isOneLetterOff reports whether two different names differ by one added, missing or replaced letter. From four letters
// on, two exchanged neighbours count as well: in shorter names they make another name, such as Amy and May.
func isOneLetterOff(a, b string) bool {
	x, y := []rune(a), []rune(b)
	length := max(len(x), len(y))
	// A Chinese character or Korean syllable is a whole part of a name, and siblings often share the other part.
	if length < 2 || strings.ContainsFunc(a+b, func(r rune) bool { return unicode.In(r, unicode.Han, unicode.Hangul) }) {
		return false
	}
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x, y = x[1:], y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	return len(x) <= 1 && len(y) <= 1 || length >= 4 && len(x) == 2 && len(y) == 2 && x[0] == y[1] && x[1] == y[0]
}

// givenWords splits given names at spaces and after the full stop of an initial. A hyphenated name stays whole, because
// Anne-Marie and Anne-Louise may be twins.
func givenWords(names string) (words []string) {
	for word := range strings.FieldsFuncSeq(index.NormalisePunctuation(names), func(r rune) bool { return r == ' ' || r == '.' || r == ',' }) {
		if compact(word) != "" && len(words) < maxGivenWords {
			words = append(words, word)
		}
	}
	return words
}

// splitHyphens returns the names with each hyphenated name replaced by its parts.
func splitHyphens(names []string) []string {
	parts := strings.Fields(index.Fold(strings.Join(names, " ")))
	return parts[:min(len(parts), maxGivenWords)]
}

// compact returns a name or postcode in lower case, without accents, punctuation and spaces.
func compact(text string) string { return strings.ReplaceAll(index.Fold(text), " ", "") }

func isInitial(name string) bool { return utf8.RuneCountInString(compact(name)) == 1 }

func isBinary(gender string) bool { return gender == "male" || gender == "female" }
