package demographics

import (
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"vertebra/api/framework/people"
	"vertebra/index"
)

// The weights of the criteria. The public API's algorithm is unpublished, so they are fitted to its examples: Me*
// scores 0.9259 for a three-letter name, Sm* 0.8343 for a five-letter name, and the postcode DN17* 0.965.
const (
	weightBirth    = 8.0
	weightFamily   = 4.0
	weightGiven    = 3.5
	weightGender   = 2.5
	weightContact  = 1.5
	weightPostcode = 1.3
	weightPractice = 1.0
	weightDeath    = 1.0
)

// extraGivenPenalty is subtracted from an inexact fuzzy score for each recorded given name that the search omits.
const extraGivenPenalty = 0.024

// scoreDecimals is the reciprocal of the smallest step of a score.
const scoreDecimals = 10000

// score accumulates the weighted mean of the criteria's scores, each from 0 to 1. It is 1 only if all of them are.
type score struct {
	fit, weight float64
	inexact     bool
}

func (s *score) add(weight, fit float64) {
	s.fit += weight * fit
	s.weight += weight
	s.inexact = s.inexact || fit < 1
}

// value returns 1 for an exact match, and otherwise the score rounded to four decimals within (0, 1).
func (s *score) value(penalty float64) float64 {
	if !s.inexact || s.weight == 0 {
		return 1
	}
	v := math.Round((s.fit/s.weight-penalty)*scoreDecimals) / scoreDecimals
	return min(max(v, 1.0/scoreDecimals), 1-1.0/scoreDecimals)
}

// Check reports whether a candidate document matches the search, and scores it. It is pure.
func (s Search) Check(d index.Document) (index.Match, bool) {
	return newMatcher(s).check(d)
}

// matcher is a search with values precomputed for all candidates.
type matcher struct {
	Search
	// asFamily, asPhone and asGiven hold the criteria as supplied and, if different, normalised.
	asFamily    []string
	asPhone     []string
	asGiven     [][]string
	fuzzyFamily fuzzyName
	fuzzyGiven  []fuzzyName
	// fuzzyFirst is the whole first given name, which may be a transposed family name such as Jones-Hill.
	fuzzyFirst fuzzyName
	// lastFamily is the cache of familyNear.
	lastFamily atomic.Pointer[scoredName]
}

func newMatcher(s Search) *matcher {
	m := &matcher{Search: s, asFamily: s.families(), asPhone: s.phones(), asGiven: [][]string{s.given}}
	if typed := normaliseNames(s.given); !slices.Equal(typed, s.given) && len(typed) == len(s.given) {
		m.asGiven = append(m.asGiven, typed)
	}
	if s.fuzzy {
		m.fuzzyFamily = newFuzzyName(s.family)
		m.fuzzyGiven = givenWords(s.given)
		if len(s.given) > 0 {
			m.fuzzyFirst = newFuzzyName(s.given[0])
		}
	}
	return m
}

// check matches a document by the criteria that may be compared at its patient's confidentiality.
func (m *matcher) check(d index.Document) (index.Match, bool) {
	security := documentSecurity(d)
	switch {
	case d.First(fieldOf) == "" || !m.discloses(security):
		return index.Match{}, false
	case security == people.VeryRestricted:
		return m.matchVeryRestricted(d)
	case security == people.Restricted && m.namesContact():
		return newMatcher(m.withoutContact()).scored(d)
	}
	return m.scored(d)
}

// scored is like check, but ignores confidentiality.
func (m *matcher) scored(d index.Document) (index.Match, bool) {
	var total score
	if !m.filters(d, &total) {
		return index.Match{}, false
	}
	names, place := m.exactNames, m.exactPlace
	if m.fuzzy {
		names, place = m.fuzzyNames, m.fuzzyPlace
	}
	penalty, ok := names(d, &total)
	if !ok || !place(d, &total) {
		return index.Match{}, false
	}
	value := total.value(penalty)
	if m.exact && value < 1 {
		return index.Match{}, false
	}
	return index.Match{Subject: d.First(fieldOf), Score: value}, true
}

// documentSecurity returns the confidentiality in a document.
func documentSecurity(d index.Document) people.Security {
	switch d.First(fieldSecurity) {
	case "":
		return people.Unrestricted
	case "r":
		return people.Restricted
	}
	return people.VeryRestricted
}

// filters checks the criteria that must match even in a fuzzy search.
func (m *matcher) filters(d index.Document, total *score) bool {
	if !m.birth.holds(d.First(fieldBirth)) {
		return false
	}
	total.add(weightBirth, 1)
	for _, c := range []struct {
		asked      []string
		field, old index.Field
		weight     float64
	}{
		{[]string{m.gender}, fieldGender, fieldPastGender, weightGender},
		{m.asPhone, fieldPhone, fieldPastPhone, weightContact},
		{[]string{m.email}, fieldEmail, fieldPastEmail, weightContact},
		{[]string{m.organisation}, fieldOrganisation, fieldOrganisation, weightPractice},
	} {
		if c.asked[0] == "" {
			continue
		}
		if !m.has(d, c.asked, c.field, c.old) {
			return false
		}
		total.add(c.weight, 1)
	}
	return true
}

// has reports whether a field has one of the given values. Past values count if the search includes history.
func (m *matcher) has(d index.Document, asked []string, current, past index.Field) bool {
	for f, v := range d.All() {
		if m.looksAt(f, current, past) && slices.Contains(asked, v) {
			return true
		}
	}
	return false
}

func (m *matcher) looksAt(f, current, past index.Field) bool {
	return f == current || m.history && f == past
}

// best returns the highest score of a field's values, including past ones if the search includes history.
func (m *matcher) best(d index.Document, current, past index.Field, fit func(string) float64) float64 {
	best := 0.0
	for f, v := range d.All() {
		if m.looksAt(f, current, past) {
			best = max(best, fit(v))
		}
	}
	return best
}

// exactNames scores the names in a non-fuzzy search. The family and given names may come from different recorded names,
// because users often combine a nickname with the usual family name.
func (m *matcher) exactNames(d index.Document, total *score) (float64, bool) {
	fit := m.best(d, fieldFamily, fieldPastFamily, m.familyFit)
	if fit == 0 {
		return 0, false
	}
	total.add(weightFamily, fit)
	if len(m.given) == 0 {
		return 0, true
	}
	fit = m.best(d, fieldGiven, fieldPastGiven, m.givenFitExactly)
	total.add(weightGiven, fit)
	return 0, fit > 0
}

func (m *matcher) familyFit(name string) float64 {
	best := 0.0
	for _, asked := range m.asFamily {
		best = max(best, patternFit(asked, name))
	}
	return best
}

func (m *matcher) givenFitExactly(names string) float64 {
	best := 0.0
	for _, asked := range m.asGiven {
		best = max(best, givenFit(asked, names))
	}
	return best
}

// exactPlace checks the postcode, practice and date of death in a non-fuzzy search.
func (m *matcher) exactPlace(d index.Document, total *score) bool {
	if m.postcode != "" {
		fit := m.postcodeFit(d)
		if fit == 0 {
			return false
		}
		total.add(weightPostcode, fit)
	}
	if m.practice != "" {
		if d.First(fieldPractice) != m.practice {
			return false
		}
		total.add(weightPractice, 1)
	}
	if m.death.given() {
		total.add(weightDeath, 1)
		return m.death.holds(d.First(fieldDeath))
	}
	return true
}

func (m *matcher) postcodeFit(d index.Document) float64 {
	return m.best(d, fieldPostcode, fieldPastPostcode, func(v string) float64 { return patternFit(m.postcode, v) })
}

// givenFit scores the search's given names against one recorded name. The first names must match. The others must
// appear in order, but may skip recorded names.
func givenFit(asked []string, names string) float64 {
	sum, rest, first := 0.0, names, true
	for _, want := range asked {
		fit := 0.0
		for rest != "" && fit == 0 {
			var have string
			have, rest, _ = strings.Cut(rest, givenSeparator)
			fit = patternFit(want, have)
			if first {
				break
			}
		}
		if fit == 0 {
			return 0
		}
		first = false
		sum += fit
	}
	return sum / float64(len(asked))
}

// patternFit returns 1 for equal values and 0 for a mismatch. For a matching wildcard pattern it returns the fraction
// of the value that is matched literally.
func patternFit(pattern, value string) float64 {
	if !isWildcard(pattern) {
		if pattern == value {
			return 1
		}
		return 0
	}
	if !patternMatches(pattern, value) {
		return 0
	}
	literal := float64(utf8.RuneCountInString(pattern) - strings.Count(pattern, "*"))
	length := float64(utf8.RuneCountInString(value))
	// Keep the score above 0 for a bare *, and below 1 for a pattern that spells out the whole value.
	return max(literal, 0.5) / max(length, literal+1)
}

// patternMatches reports whether value fits pattern, in which * stands for any run
// of characters. A * in the value is never special.
func patternMatches(pattern, value string) bool {
	head, rest, found := strings.Cut(pattern, "*")
	if !found || !strings.HasPrefix(value, head) {
		return pattern == value
	}
	value = value[len(head):]
	for {
		var part string
		part, rest, found = strings.Cut(rest, "*")
		if !found {
			return strings.HasSuffix(value, part)
		}
		at := strings.Index(value, part)
		if at < 0 {
			return false
		}
		value = value[at+len(part):]
	}
}
