package demographics

import (
	"slices"
	"strings"
	"unicode/utf8"

	"vertebra/index"
)

// maxSounds limits the phonetic codes for a name and its nicknames. Each name has at most three.
const maxSounds = 24

// Query returns the index query. Its conjunctions cover every patient that Check accepts, except for some mistyped
// names; see fuzzyCandidates.
//
// It ignores the search's own limit, because several records may resolve to one patient. Bundle applies the limit.
func (s Search) Query() index.Query {
	s.limit = MaxResults
	return s.query()
}

// query builds the query with the search's own limit.
func (s Search) query() index.Query {
	m := newMatcher(s)
	q := index.Query{Profile: Profile(), Check: m.check, Limit: s.limit, Name: QueryName, Args: s.args(kindSearch)}
	if s.limit == MaxResults {
		q.Limit += spareMatches
	}
	switch {
	case s.fuzzy:
		q.Sieve = m.fuzzySieve()
		q.Any, q.Narrow = m.fuzzyCandidates(), m.fuzzyNarrow()
		if s.namesFamilyAndDay() {
			// A very restricted patient is a candidate whatever the given name and the postcode are.
			byName := []index.Criterion{equals(fieldFamily, s.families()...), s.bornIn()}
			q.Any = append(q.Any, byName)
			if q.Narrow != nil {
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

// exactCandidates selects candidates by birth date and current or past family name. It adds other exact criteria, so
// that the planner can choose a better index.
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

// narrowing returns the further criteria that a composite can serve. With history, a value may be in either of two
// fields, which no composite covers; only the practice has no history.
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

// fuzzyCandidates selects candidates by the sound or prefix of the family name, the sound of the given name in either
// position, or the postcode. The birth date must always match.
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
		// Match the first two letters of the family name. A typo in those is found only phonetically, because reading
		// all patients with the birth date costs twenty times as much.
		var starts []string
		for _, name := range append(m.families(), m.fuzzyFamily.fold) {
			if letters := firstCharacters(name, familyPrefixLength); !slices.Contains(starts, letters) {
				starts = append(starts, letters)
			}
		}
		for _, f := range []index.Field{fieldFamily, fieldPastFamily} {
			for _, letters := range starts {
				if utf8.RuneCountInString(letters) == familyPrefixLength {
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

// findSounding selects similar-sounding family names. A name without Latin letters has no phonetic code, and is matched
// as written.
func (m *matcher) findSounding(find func(index.Criterion)) {
	if codes := m.fuzzyFamily.sounds; len(codes) > 0 {
		find(equals(fieldFamilySound, codes...))
		return
	}
	find(equals(fieldFamily, m.families()...))
	find(equals(fieldPastFamily, m.families()...))
}

// families returns the family name as supplied and, if different, with normalised punctuation. Documents have both
// forms, but those from earlier releases have only the first.
func (s Search) families() []string {
	if typed := index.NormalisePunctuation(s.family); typed != s.family && typed != "" {
		return []string{s.family, typed}
	}
	return []string{s.family}
}

// soundsOf returns the phonetic codes of names, without repeats.
func soundsOf(names []string) []string {
	var codes []string
	seen := map[string]bool{}
	for _, name := range names {
		for _, code := range index.PhoneticCodes(name) {
			if !seen[code] && len(codes) < maxSounds {
				seen[code] = true
				codes = append(codes, code)
			}
		}
	}
	return codes
}

// bornIn returns the criterion for the birth date.
func (s Search) bornIn() index.Criterion { return s.birth.of(fieldBirth) }

// of returns the range as a criterion on field f.
func (r dateRange) of(f index.Field) index.Criterion {
	if r.low == r.high {
		return equals(f, r.low)
	}
	return index.Criterion{Fields: []index.Field{f}, Op: index.Range, Values: []string{r.low, r.high}}
}

func equals(f index.Field, values ...string) index.Criterion {
	return index.Criterion{Fields: []index.Field{f}, Op: index.Equal, Values: values}
}

// fitsOrEquals returns the criterion for a name or pattern. The index treats ? as a wildcard and the API does not, so a
// pattern that contains one is reduced to its prefix and left to Check.
func fitsOrEquals(f index.Field, patterns []string) index.Criterion {
	start, _, wild := strings.Cut(patterns[0], "*")
	switch {
	case !wild:
		return equals(f, patterns...)
	case strings.Contains(patterns[0], "?"):
		return index.Criterion{Fields: []index.Field{f}, Op: index.Prefix, Values: []string{start, index.NormalisePunctuation(start)}}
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
