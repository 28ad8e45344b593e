package demographics

import (
	"strings"
	"unicode/utf8"

	"vertebra/index"
)

// A search by birth date and family name has a handful of candidates, which postings find. A search over years may
// have half a million. The conjunctions in this file add all other criteria, so that the cost depends on the size of the
// result. A fuzzy search for a single date uses search_sieve.go instead, unless millions share that date.

// exactNarrow returns the narrow conjunctions of a non-fuzzy search, or nil if it has no selective criteria beyond the
// family name.
func (s Search) exactNarrow() [][]index.Criterion {
	fields := func(current, past index.Field) []index.Field {
		if s.history {
			return []index.Field{current, past}
		}
		return []index.Field{current}
	}
	all := []index.Criterion{s.bornIn()}
	if !isWildcard(s.family) {
		all = append(all, index.Criterion{Fields: fields(fieldFamily, fieldPastFamily), Op: index.Equal, Values: s.families()})
	}
	narrows := len(all)
	for _, given := range s.given {
		in := fields(fieldGiven, fieldPastGiven)
		as, typed := givenLike(given, in), givenLike(index.NormalisePunctuation(given), in)
		if len(as.Values) > 0 && len(typed.Values) > 0 {
			all = append(all, index.Criterion{Or: []index.Criterion{as, typed}})
		}
	}
	if s.postcode != "" && !isWildcard(s.postcode) {
		all = append(all, index.Criterion{Fields: fields(fieldPostcode, fieldPastPostcode), Op: index.Equal, Values: []string{s.postcode}})
	}
	if s.organisation != "" {
		all = append(all, equals(fieldOrganisation, s.organisation))
	}
	if s.death.given() {
		all = append(all, s.death.of(fieldDeath))
	}
	if isRareGender(s.gender) {
		all = append(all, equals(fieldRareGender, s.gender))
	}
	if len(all) == narrows {
		return nil
	}
	return [][]index.Criterion{all}
}

// givenLike returns the criterion for a given name or pattern. It has no values if the pattern is not selective.
func givenLike(pattern string, in []index.Field) index.Criterion {
	literal, _, wild := strings.Cut(pattern, "*")
	if !wild {
		if strings.TrimFunc(pattern, betweenWords) == "" {
			return index.Criterion{}
		}
		return index.Criterion{Fields: in, Op: index.Words, Values: []string{pattern}}
	}
	start, _, more := strings.Cut(strings.TrimLeftFunc(literal, betweenWords), " ")
	if i := strings.IndexFunc(start, betweenWords); i >= 0 {
		start, more = start[:i], true
	}
	switch {
	case start == "":
		return index.Criterion{}
	case more:
		return index.Criterion{Fields: in, Op: index.Words, Values: []string{start}}
	}
	return index.Criterion{Fields: in, Op: index.WordPrefix, Values: []string{start}}
}

// fuzzyNarrow returns the narrow conjunctions of a fuzzy search: both names, as supplied and transposed, or one name
// with the postcode. Every document that passes check satisfies one. The result is nil if a name cannot be looked up.
func (m *matcher) fuzzyNarrow() [][]index.Criterion {
	born := m.bornIn()
	at := index.Criterion{Fields: []index.Field{fieldPostcode, fieldPastPostcode}, Op: index.Equal, Values: []string{m.postcode}}
	switch {
	case (m.family == "" || len(m.given) == 0) && m.postcode == "":
		return nil
	case m.family == "" && len(m.fuzzyGiven) > 0:
		return ifSearchable([]index.Criterion{m.givenNear(), at, born})
	case m.family != "" && len(m.given) == 0:
		return ifSearchable([]index.Criterion{nameNear(familyFields(), m.fuzzyFamily), at, born})
	case m.family == "" || len(m.fuzzyGiven) == 0:
		return nil
	}
	return ifSearchable(
		[]index.Criterion{nameNear(familyFields(), m.fuzzyFamily), m.givenNear(), born},
		[]index.Criterion{nameNear(familyFields(), m.fuzzyGiven[0], m.fuzzyFirst), nameNear(givenFields(), m.fuzzyFamily), born},
	)
}

// ifSearchable returns the conjunctions, or nil if any criterion is empty.
func ifSearchable(any ...[]index.Criterion) [][]index.Criterion {
	for _, all := range any {
		for _, c := range all {
			if len(c.Or) == 0 && len(c.Values) == 0 {
				return nil
			}
		}
	}
	return any
}

// nameFields lists the fields in which to look up a name.
type nameFields struct{ words, sounds []index.Field }

func familyFields() nameFields {
	return nameFields{words: []index.Field{fieldFamily, fieldPastFamily, fieldFamilyWord}, sounds: []index.Field{fieldFamilySound}}
}

func givenFields() nameFields {
	return nameFields{words: []index.Field{fieldGiven, fieldPastGiven, fieldGivenWord}, sounds: []index.Field{fieldGivenSound, fieldMoreGivenSound}}
}

// nameNear returns a criterion that covers every name that fuzzyName.fits accepts for one of the given names. The
// criterion is empty if any of them has no word to look up, as with the placeholder "-".
func nameNear(in nameFields, asked ...fuzzyName) index.Criterion {
	var same, sounds []string
	var or []index.Criterion
	for _, a := range asked {
		word, before := withoutSpaces(a.fold), len(same)
		same = append(same, a.nicknames...)
		for _, w := range []string{word, a.plain} {
			if w != "" && strings.IndexFunc(w, betweenWords) < 0 {
				same = append(same, w)
			}
		}
		for _, part := range a.parts {
			same = append(same, part)
			if part == "saint" {
				same = append(same, "st")
			}
		}
		if len(same) == before {
			return index.Criterion{}
		}
		sounds = append(sounds, a.sounds...)
		if edits := mistakesIn(len(a.fold)); edits > 0 {
			or = append(or, index.Criterion{Fields: in.words, Op: index.Near, Values: []string{word}, Edits: edits})
		}
	}
	or = append(or, index.Criterion{Fields: in.words, Op: index.Near, Values: same})
	if len(sounds) > 0 {
		or = append(or, index.Criterion{Fields: in.sounds, Op: index.Equal, Values: sounds})
	}
	return index.Criterion{Or: or}
}

// givenNear returns a criterion that covers every name that firstGivenFit accepts.
func (m *matcher) givenNear() index.Criterion {
	first := m.fuzzyGiven[0]
	c := nameNear(givenFields(), first)
	if len(c.Or) == 0 {
		return c
	}
	words := givenFields().words
	if utf8.RuneCountInString(first.fold) == 1 {
		c.Or = append(c.Or, index.Criterion{Fields: words, Op: index.WordPrefix, Values: []string{first.fold}})
	}
	var parts []string // prefixes, so that Annemarie finds Anne Marie
	for i := range first.fold {
		if i > 0 {
			parts = append(parts, first.fold[:i])
		}
	}
	if len(m.fuzzyGiven) > 1 {
		parts = append(parts, withoutSpaces(first.fold+m.fuzzyGiven[1].fold))
	}
	if len(parts) > 0 {
		c.Or = append(c.Or, index.Criterion{Fields: words, Op: index.Near, Values: parts})
	}
	return c
}
