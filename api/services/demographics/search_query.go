package demographics

import (
	"slices"
	"strings"
	"unicode/utf8"

	"vertebra/index"
)

// maxSounds bounds the phonetic codes that one conjunction looks for: a name has at
// most three, a name with its nicknames at most these.
const maxSounds = 24

// Query returns the search as the index runs it: the conjunctions that find
// candidates and the exact Check. Every person whom Check lets through fits some
// conjunction, but for mistyped names as fuzzyCandidates says.
//
// It finds up to MaxResults, whatever the search's own limit: Bundle counts people, who may
// have been found by several records.
func (s Search) Query() index.Query {
	s.limit = MaxResults
	return s.query()
}

// query builds the query with the search's own limit.
func (s Search) query() index.Query {
	m := newMatcher(s)
	q := index.Query{Profile: Profile(), Check: m.check, Limit: s.limit, Name: QueryName, Args: s.args(asksSearch)}
	if s.limit == MaxResults {
		q.Limit += spareMatches
	}
	switch {
	case s.fuzzy:
		if q.Any, q.Narrow = m.fuzzyCandidates(), m.fuzzyNarrow(); s.namesFamilyAndDay() {
			// A very restricted patient is a candidate whatever the given name and the postcode are.
			byName := []index.Criterion{equals(fieldFamily, s.families()...), s.bornIn()}
			if q.Any = append(q.Any, byName); q.Narrow != nil {
				q.Narrow = append(q.Narrow, byName)
			}
		}
	case s.namesFamilyAndDay():
		// Narrowing by further criteria would make them decide whether a restricted patient is found.
		q.Any = Search{family: s.family, birth: s.birth, history: s.history}.exactCandidates()
	default:
		q.Any, q.Narrow = s.exactCandidates(), s.exactNarrow()
	}
	return q
}

// exactCandidates finds by family name and birth date, current or past. What is
// compared whole narrows it, so that the plan may take a better way.
func (s Search) exactCandidates() [][]index.Criterion {
	find := func(f index.Field) []index.Criterion {
		return append([]index.Criterion{fitsOrEquals(f, s.families()), s.bornIn()}, s.narrowing()...)
	}
	any := [][]index.Criterion{find(fieldFamily)}
	if s.history {
		any = append(any, find(fieldPastFamily))
	}
	return any
}

// narrowing returns the criteria beside the name that a composite may serve. With
// history a value may be in either of two fields, which no one composite holds; of practices there is none.
func (s Search) narrowing() []index.Criterion {
	var all []index.Criterion
	if s.practice != "" {
		all = append(all, equals(fieldPractice, s.practice))
	}
	if s.history {
		return all
	}
	if s.postcode != "" && !isWildcard(s.postcode) {
		all = append(all, equals(fieldPostcode, s.postcode))
	}
	if s.phone != "" {
		all = append(all, equals(fieldPhone, s.phones()...))
	}
	if s.email != "" {
		all = append(all, equals(fieldEmail, s.email))
	}
	return all
}

// fuzzyCandidates finds by what sounds or starts like the family name, by the given
// name as family name, by a given name that sounds like it beside a mistyped family
// name, and by postcode: each with the birth date, which is never wrong (1.6.3).
func (m *matcher) fuzzyCandidates() [][]index.Criterion {
	var any [][]index.Criterion
	born := m.bornIn()
	find := func(c index.Criterion) {
		if len(c.Values) > 0 {
			any = append(any, []index.Criterion{c, born})
		}
	}
	if m.family != "" {
		m.findSounding(find)
		// Family names that start with the first two letters of the asked one. A mistake in those two is found by its sound or by
		// the given name's, or not at all: looking at all people of a birth date costs twenty times as many reads.
		var starts []string
		for _, name := range append(m.families(), m.fuzzyFamily.fold) {
			if letters := firstCharacters(name, start); !slices.Contains(starts, letters) {
				starts = append(starts, letters)
			}
		}
		for _, f := range []index.Field{fieldFamily, fieldPastFamily} {
			for _, letters := range starts {
				if utf8.RuneCountInString(letters) == start {
					find(index.Criterion{Fields: []index.Field{f}, Op: index.Prefix, Values: []string{letters}})
				}
			}
		}
	}
	if len(m.fuzzyGiven) > 0 {
		find(equals(fieldGivenSound, soundsOf(m.fuzzyGiven[0].nicknames)...))
		if m.family != "" {
			find(equals(fieldFamilySound, m.fuzzyFirst.sounds...))
		}
	}
	if m.postcode != "" {
		find(equals(fieldPostcode, m.postcode))
	}
	return any
}

// findSounding finds family names that sound like the asked one; one without a Latin
// letter has no sound and is found as it is written.
func (m *matcher) findSounding(find func(index.Criterion)) {
	if codes := m.fuzzyFamily.sounds; len(codes) > 0 {
		find(equals(fieldFamilySound, codes...))
		return
	}
	find(equals(fieldFamily, m.families()...))
	find(equals(fieldPastFamily, m.families()...))
}

// families returns the family name as it was asked for and, where that is another, as a keyboard has it.
// Search records have both, and those that earlier builds made the first alone.
func (s Search) families() []string {
	if typed := index.Spell(s.family); typed != s.family && typed != "" {
		return []string{s.family, typed}
	}
	return []string{s.family}
}

// soundsOf returns the phonetic codes of names, without repeats.
func soundsOf(names []string) []string {
	var codes []string
	seen := map[string]bool{}
	for _, name := range names {
		for _, code := range index.Sound(name) {
			if !seen[code] && len(codes) < maxSounds {
				seen[code] = true
				codes = append(codes, code)
			}
		}
	}
	return codes
}

// bornIn is the birth date as a criterion: a day where it is one.
func (s Search) bornIn() index.Criterion { return s.birth.of(fieldBirth) }

// of is the range as a criterion on a field.
func (r dateRange) of(f index.Field) index.Criterion {
	if r.low == r.high {
		return equals(f, r.low)
	}
	return index.Criterion{Fields: []index.Field{f}, Op: index.Range, Values: []string{r.low, r.high}}
}

func equals(f index.Field, values ...string) index.Criterion {
	return index.Criterion{Fields: []index.Field{f}, Op: index.Equal, Values: values}
}

// fitsOrEquals compares with a name or with a pattern. A question mark is none of
// the contract's wildcards but one of the index's: of a pattern with one only the start is asked
// for, and Check sees a few more.
func fitsOrEquals(f index.Field, patterns []string) index.Criterion {
	start, _, wild := strings.Cut(patterns[0], "*")
	switch {
	case !wild:
		return equals(f, patterns...)
	case strings.Contains(patterns[0], "?"):
		return index.Criterion{Fields: []index.Field{f}, Op: index.Prefix, Values: []string{start, index.Spell(start)}}
	}
	return index.Criterion{Fields: []index.Field{f}, Op: index.Wildcard, Values: patterns}
}

func firstCharacters(s string, n int) string {
	for i := range s {
		if n == 0 {
			return s[:i]
		}
		n--
	}
	return s
}
