package demographics

import (
	"slices"
	"strings"
	"unicode/utf8"

	"vertebra/api/framework/matching"
	"vertebra/index"
)

// The scores of inexact name matches. They put the public API's examples between 0.68 and 0.95.
const (
	fitFolded   = 0.95 // differs in diacritics, apostrophes or hyphens
	fitNickname = 0.88 // Joe and Joseph
	fitSound    = 0.80 // Smith and Smythe; similar spelling adds to it
	fitTypo     = 0.76 // Smiht and Smith
	fitInitial  = 0.74 // J and Joseph
	fitMissing  = 0.70 // a further given name that is not recorded
	fitOther    = 0.40 // a further given name that differs

	// fitMiddle and fitTransposed are factors for a middle name used as the first name, and for swapped family and
	// given names.
	fitMiddle     = 0.90
	fitTransposed = 0.92
)

// fuzzyName is a name in a fuzzy search, with its precomputed forms.
type fuzzyName struct {
	plain, fold string
	sounds      []string
	// nicknames are folded; only given names have them.
	nicknames []string
	// parts holds the words of a compound family name.
	parts []string
}

func newFuzzyName(name string) fuzzyName {
	fold := index.Fold(name)
	return fuzzyName{plain: name, fold: fold, sounds: index.PhoneticCodes(name), parts: partsOf(fold)}
}

// maxGivenWords limits the given names that a fuzzy search compares with each candidate. A request could contain five
// hundred, and a record has at most five.
const maxGivenWords = 16

// givenWords splits given names at spaces and dashes, so that "Anne Marie J" equals ["Anne", "Marie", "J"]. It returns
// at most maxGivenWords.
func givenWords(given []string) []fuzzyName {
	var words []fuzzyName
	for _, name := range given {
		for word := range strings.FieldsFuncSeq(index.NormalisePunctuation(name), betweenWords) {
			if len(words) == maxGivenWords {
				return words
			}
			one := newFuzzyName(word)
			one.nicknames = index.Nicknames(word)
			words = append(words, one)
		}
	}
	return words
}

// betweenWords reports whether r separates given names.
func betweenWords(r rune) bool { return r == ' ' || r == '-' || r == '\x1f' }

// fits scores a recorded name against a. folded is index.Fold(name).
func (a *fuzzyName) fits(name, folded string) float64 {
	switch {
	case a.plain == name:
		return 1
	case a.fold == "" || folded == "":
		return 0
	case a.fold == folded, withoutSpaces(a.fold) == withoutSpaces(folded):
		return fitFolded
	case slices.Contains(a.nicknames, folded):
		return fitNickname
	case a.soundsLike(name, folded):
		return fitSound + (fitNickname-fitSound)*index.Similarity(a.fold, folded)
	case mistyped(a.fold, folded):
		return fitTypo
	}
	return 0
}

func (a *fuzzyName) soundsLike(name, folded string) bool {
	shared := func(code string) bool { return slices.Contains(a.sounds, code) }
	return slices.ContainsFunc(index.PhoneticCodes(name), shared) &&
		index.Similarity(a.fold, folded) >= matching.MinSoundSimilarity
}

// mistyped allows one edit in names of at least four letters, and two from eight. More would match Jan with Dan, and
// Harris with Ferris.
func mistyped(a, b string) bool {
	allowed := mistakesIn(min(len(a), len(b)))
	return allowed > 0 && index.EditDistance(a, b) <= allowed
}

// mistakesIn returns the number of edits allowed in a name of the given length.
func mistakesIn(length int) int {
	switch {
	case length >= 8:
		return 2
	case length >= 4:
		return 1
	}
	return 0
}

// withoutSpaces removes the spaces from a folded name.
func withoutSpaces(folded string) string { return strings.ReplaceAll(folded, " ", "") }

// fitsInitial is like fits, but also matches an initial.
func (a *fuzzyName) fitsInitial(name, folded string) float64 {
	if fit := a.fits(name, folded); fit > 0 {
		return fit
	}
	short, long := a.fold, folded
	if len(long) < len(short) {
		short, long = long, short
	}
	if utf8.RuneCountInString(short) == 1 && strings.HasPrefix(long, short) {
		return fitInitial
	}
	return 0
}

// bestNames scores the names both as supplied and transposed, and returns the better result. extra counts the recorded
// given names that the search omits.
func (m *matcher) bestNames(d index.Document) (family, given float64, extra int) {
	family, given, extra = m.namesFit(d)
	if m.family != "" && len(m.fuzzyGiven) > 0 {
		f, g := m.transposedFit(d)
		if f*g > 0 && weightFamily*f+weightGiven*g > weightFamily*family+weightGiven*given {
			family, given = f, g
		}
	}
	return family, given, extra
}

// fuzzyNames scores the names in a fuzzy search. The penalty is for recorded given names that the search omits.
func (m *matcher) fuzzyNames(d index.Document, total *score) (penalty float64, ok bool) {
	family, given, extra := m.bestNames(d)
	if m.family != "" {
		total.add(weightFamily, family)
		ok = family > 0
	}
	if len(m.given) > 0 {
		total.add(weightGiven, given)
		ok = given > 0 && (ok || m.family == "")
	}
	return extraGivenPenalty * float64(extra), ok
}

// namesFit scores the names without transposing them. It starts with the given names, because most candidates share the
// family name.
func (m *matcher) namesFit(d index.Document) (family, given float64, extra int) {
	for f, v := range d.All() {
		if f == fieldGiven || f == fieldPastGiven {
			if fit, more := m.givenFit(v); fit > given {
				given, extra = fit, more
			}
		}
	}
	if m.family == "" || given == 0 && len(m.given) > 0 {
		return 0, given, extra
	}
	for f, v := range d.All() {
		if f == fieldFamily || f == fieldPastFamily {
			family = max(family, m.familyNear(v))
		}
	}
	return family, given, extra
}

// familyNear scores a recorded family name. It caches the last result, which the next candidate often shares.
func (m *matcher) familyNear(name string) float64 {
	if last := m.lastFamily.Load(); last != nil && last.name == name {
		return last.fit
	}
	folded := index.Fold(name)
	fit := max(m.fuzzyFamily.fits(name, folded), m.fuzzyFamily.partFit(folded))
	m.lastFamily.Store(&scoredName{strings.Clone(name), fit})
	return fit
}

// scoredName is a recorded name and its score.
type scoredName struct {
	name string
	fit  float64
}

// givenFit scores the given names of one recorded name. extra counts those that the search omits.
func (m *matcher) givenFit(names string) (fit float64, extra int) {
	if len(m.fuzzyGiven) == 0 {
		return 0, 0
	}
	if m.givenFitExactly(names) == 1 {
		return 1, max(0, strings.Count(names, givenSeparator)+1-len(m.given))
	}
	var recorded []recordedWord
	for word := range strings.FieldsFuncSeq(names, betweenWords) {
		recorded = append(recorded, recordedWord{word, withoutSpaces(index.Fold(word))})
	}
	first := m.firstGivenFit(recorded)
	if first == 0 {
		return 0, 0
	}
	sum := 2 * first
	for i := 1; i < len(m.fuzzyGiven); i++ {
		least := fitOther
		if len(recorded) <= i {
			least = fitMissing
		}
		best := 0.0
		for _, r := range recorded[min(1, len(recorded)):] {
			best = max(best, m.fuzzyGiven[i].fitsInitial(r.plain, r.fold))
		}
		sum += max(least, best)
	}
	mean := sum / float64(len(m.fuzzyGiven)+1)
	return min(mean, fitFolded), max(0, len(recorded)-len(m.fuzzyGiven))
}

// recordedWord is a word of a recorded given name.
type recordedWord struct{ plain, fold string }

// firstGivenFit scores the search's first given name. It also accepts a middle name, with a lower score, and two names
// run together, such as Annemarie.
func (m *matcher) firstGivenFit(recorded []recordedWord) float64 {
	best := 0.0
	for i, r := range recorded {
		fit := m.fuzzyGiven[0].fitsInitial(r.plain, r.fold)
		if i > 0 {
			fit *= fitMiddle
		}
		best = max(best, fit)
	}
	if best >= fitFolded || len(recorded) == 0 {
		return best
	}
	asked := m.fuzzyGiven
	if len(asked) > 1 && asked[0].fold+asked[1].fold == recorded[0].fold ||
		len(recorded) > 1 && recorded[0].fold+recorded[1].fold == asked[0].fold {
		return fitFolded
	}
	return best
}

// transposedFit scores the search's family name against the recorded first names, and vice versa. If the first score is
// 0, so is the second.
func (m *matcher) transposedFit(d index.Document) (family, given float64) {
	for f, v := range d.All() {
		if f == fieldGiven || f == fieldPastGiven {
			first, _, _ := strings.Cut(v, givenSeparator)
			family = max(family, fitTransposed*m.fuzzyFamily.fits(first, index.Fold(first)))
		}
	}
	if family == 0 {
		return 0, 0
	}
	for f, v := range d.All() {
		if f == fieldFamily || f == fieldPastFamily {
			fold := index.Fold(v)
			given = max(given, fitTransposed*m.fuzzyGiven[0].fits(v, fold), fitTransposed*m.fuzzyFirst.fits(v, fold))
		}
	}
	return family, given
}

// fuzzyPlace scores the postcode, practice and date of death. A mismatch only lowers the score, except that the
// postcode must match if the search lacks a family or given name.
func (m *matcher) fuzzyPlace(d index.Document, total *score) bool {
	if m.postcode != "" {
		fit := m.postcodeFit(d)
		if fit == 0 && (m.family == "" || len(m.given) == 0) {
			return false
		}
		total.add(weightPostcode, fit)
	}
	if m.practice != "" {
		total.add(weightPractice, fitWhen(d.First(fieldPractice) == m.practice))
	}
	if m.death.given() {
		total.add(weightDeath, fitWhen(m.death.holds(d.First(fieldDeath))))
	}
	return true
}

func fitWhen(same bool) float64 {
	if same {
		return 1
	}
	return 0
}
