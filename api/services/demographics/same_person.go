package demographics

import (
	"strings"

	"vertebra/index"
)

// Whether two sets of details mean one person. Two numbers for one person split a record in two, and one
// number for two people mixes their records: so details that may have been written in two ways are the same,
// and those that nobody would write for the other are not.

// sameFamily reports whether two family names are one but for accents, apostrophes, hyphens and blanks.
func sameFamily(a, b string) bool {
	if index.Spell(a) == index.Spell(b) {
		return true
	}
	folded := together(index.Fold(a))
	return folded != "" && folded == together(index.Fold(b))
}

// mayBeCalled reports whether the newcomer's given names may be those of the person of a document: the same,
// a short form, an initial, or one that sounds or is written much alike. Where either has none, they may.
func (n Newcomer) mayBeCalled(d index.Document, called *matcher) bool {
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

// isShortFor reports whether the first of some given names begins with that of others, as Zeb and Zebedee do.
func isShortFor(a, b string) bool {
	const shortest = 3
	a, _, _ = strings.Cut(a, givenSeparator)
	b, _, _ = strings.Cut(b, givenSeparator)
	a, b = index.Fold(a), index.Fold(b)
	return min(len(a), len(b)) >= shortest && (strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}
