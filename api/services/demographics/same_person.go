package demographics

import (
	"strings"

	"vertebra/index"
)

// These functions decide whether two sets of details describe one patient. A false negative splits a record, and a
// false positive mixes two patients' records, so they accept only plausible variants of a name.

// sameFamily reports whether two family names differ at most in accents, apostrophes, hyphens and spaces.
func sameFamily(a, b string) bool {
	if index.NormalisePunctuation(a) == index.NormalisePunctuation(b) {
		return true
	}
	folded := withoutSpaces(index.Fold(a))
	return folded != "" && folded == withoutSpaces(index.Fold(b))
}

// matchesGivenNames reports whether the new patient's given names are compatible with a document's: equal, shortened, an
// initial, or similar in sound or spelling. Missing names are compatible.
func (n NewPatient) matchesGivenNames(d index.Document, called *matcher) bool {
	if n.given == "" || d.First(fieldGiven) == "" {
		return true
	}
	for given := range d.Values(fieldGiven) {
		if fit, _ := called.givenFit(given); fit > 0 || isShortFor(n.given, given) {
			return true
		}
	}
	return false
}

// isShortFor reports whether one first name is a prefix of the other, as Zeb is of Zebedee.
func isShortFor(a, b string) bool {
	const shortest = 3
	a, _, _ = strings.Cut(a, givenSeparator)
	b, _, _ = strings.Cut(b, givenSeparator)
	a, b = index.Fold(a), index.Fold(b)
	return min(len(a), len(b)) >= shortest && (strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}
