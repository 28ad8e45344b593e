package index

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"unicode/utf8"
)

// All terms are stored in one bleve field, with the prefix shown below. Having one dictionary per segment instead of
// forty makes small segments cheap to search and merge.
//
//	profile | field | kind | value

// maxStart is the length in characters of the longest term of TermPrefix.
const maxStart = 4

// maxTermBytes is the length to which a term's value is truncated. Longer values are still found as candidates.
const maxTermBytes = 256

// maxAlternatives bounds the terms that one requirement is made of. Beyond it
// the requirement is dropped: the other ones find the candidates.
const maxAlternatives = 1024

// Term kind prefixes, as stored on disk.
const (
	kindExact     = '='
	kindStart     = '<'
	kindYear      = 'y'
	kindMonth     = 'm'
	kindDay       = 'd'
	kindIrregular = 'x' // a TermDate value that is malformed or out of range
	kindWord      = 'w'
)

func term(profile uint8, f Field, kind byte, value string) string {
	return string(appendTerm(make([]byte, 0, 64), profile, f, kind, value))
}

func appendTerm(b []byte, profile uint8, f Field, kind byte, value string) []byte {
	b = append(b, profile, byte(f), kind)
	return append(b, value[:min(len(value), maxTermBytes)]...)
}

// termFunc receives the parts of a term, so that indexing need not allocate each one.
type termFunc func(profile uint8, f Field, kind byte, value string)

// termsOfValue calls add with every term of a field's value. Terms may repeat.
func (p *Profile) termsOfValue(f Field, value string, add termFunc) {
	for _, t := range p.Terms {
		if t.Field == f {
			t.of(p.Number, value, add)
		}
	}
}

// distinctTerms returns the set of a document's terms.
func (p *Profile) distinctTerms(d Document) map[string]bool {
	terms := map[string]bool{}
	add := func(profile uint8, f Field, kind byte, value string) { terms[term(profile, f, kind, value)] = true }
	for f, value := range d.All() {
		p.termsOfValue(f, value, add)
	}
	return terms
}

// SameTerms reports whether two documents differ only in fields that have no terms.
func (p *Profile) SameTerms(a, b Document) bool {
	var hasTerms [math.MaxUint8 + 1]bool
	for _, t := range p.Terms {
		hasTerms[t.Field] = true
	}
	kept := [2]Document{make(Document, 0, 256), make(Document, 0, 256)}
	for i, d := range [2]Document{a, b} {
		for f, value := range d.All() {
			if hasTerms[f] {
				kept[i] = kept[i].With(f, value)
			}
		}
	}
	return bytes.Equal(kept[0], kept[1])
}

// of calls add with each term for value.
func (t TermSpec) of(profile uint8, value string, add termFunc) {
	switch t.Kind {
	case TermExact:
		add(profile, t.field(), kindExact, Part{PrefixLen: t.PrefixLen}.cut(value))
	case TermPrefix:
		for n := 1; n <= maxStart; n++ {
			start := firstCharacters(value, n)
			add(profile, t.field(), kindStart, start)
			if len(start) == len(value) {
				return
			}
		}
	case TermDate:
		if !isDate(value) {
			add(profile, t.field(), kindIrregular, "")
			return
		}
		add(profile, t.field(), kindYear, value[:4])
		add(profile, t.field(), kindMonth, value[:6])
		add(profile, t.field(), kindDay, value)
	case TermWords:
		for word := range wordsOf(value) {
			add(profile, t.field(), kindWord, word)
		}
	}
}

// requirement is a criterion translated into terms. A document meets it if it has one of the terms, or a term found by
// one of the dictionary lookups.
type requirement struct {
	terms   []string
	lookups []lookup
}

// requirements translates a conjunction into requirements that every matching document meets. Criteria that no term can
// express are omitted.
func (p *Profile) requirements(all []Criterion) []requirement {
	var needed []requirement
	for i := range all {
		c := &all[i]
		if c.Op == Words && len(c.Values) == 1 && len(c.Or) == 0 {
			for word := range wordsOf(c.Values[0]) {
				needed = p.require(needed, &Criterion{Fields: c.Fields, Op: Words, Values: []string{word}})
			}
			continue
		}
		needed = p.require(needed, c)
	}
	// Cheapest first: if a segment fails one requirement, the rest are skipped.
	slices.SortStableFunc(needed, func(a, b requirement) int {
		return cmp.Or(cmp.Compare(len(a.lookups), len(b.lookups)), cmp.Compare(len(a.terms), len(b.terms)))
	})
	return needed
}

func (p *Profile) require(needed []requirement, c *Criterion) []requirement {
	var any requirement
	for one := range c.alternatives() {
		for _, f := range one.Fields {
			r, ok := p.termsFor(f, one)
			any.terms = append(any.terms, r.terms...)
			if !ok || len(any.terms) > maxAlternatives {
				return needed
			}
			for _, l := range r.lookups {
				isSame := func(m lookup) bool { return m.head == l.head && m.word == l.word && m.edits == l.edits }
				if !slices.ContainsFunc(any.lookups, isSame) {
					any.lookups = append(any.lookups, l)
				}
			}
		}
	}
	slices.Sort(any.terms)
	any.terms = slices.Compact(any.terms)
	return append(needed, any)
}

// termsFor returns a requirement met by every document whose field f satisfies c, using the most precise applicable
// kind of term. It returns false if no kind applies.
func (p *Profile) termsFor(f Field, c *Criterion) (requirement, bool) {
	for _, kind := range []TermKind{TermExact, TermDate, TermPrefix, TermWords} {
		at := slices.IndexFunc(p.Terms, func(t TermSpec) bool { return t.Field == f && t.Kind == kind })
		if at < 0 {
			continue
		}
		a := termBuilder{p.Number, p.Terms[at].field(), p.Terms[at].PrefixLen}
		if c.Op == Near || c.Op == WordPrefix {
			if kind == TermWords {
				var r requirement
				for _, v := range c.Values {
					switch {
					case c.Op == WordPrefix:
						r.lookups = append(r.lookups, lookup{head: a.term(kindWord, v)})
					case c.Edits == 0:
						r.terms = append(r.terms, a.term(kindWord, v))
					default:
						r.lookups = append(r.lookups, lookup{head: a.term(kindWord, ""), word: v, edits: c.Edits})
					}
				}
				return r, true
			}
			continue
		}
		if terms, ok := a.terms(kind, c); ok {
			return requirement{terms: terms}, true
		}
	}
	return requirement{}, false
}

// termBuilder builds the query terms for one field.
type termBuilder struct {
	profile uint8
	field   Field
	first   int
}

// terms returns terms of the given kind such that every document satisfying c has at least one. It returns false if the
// kind cannot express c.
func (a termBuilder) terms(kind TermKind, c *Criterion) ([]string, bool) {
	switch {
	case kind == TermDate:
		return a.dates(c)
	case c.Op == Equal, kind == TermPrefix && (c.Op == Prefix || c.Op == Wildcard), kind == TermWords && c.Op == Words:
	default:
		return nil, false
	}
	terms := []string{}
	for _, v := range c.Values {
		switch kind {
		case TermExact:
			terms = append(terms, a.term(kindExact, Part{PrefixLen: a.first}.cut(v)))
		case TermPrefix:
			if c.Op == Wildcard {
				v = literalStart(v)
			}
			if v == "" {
				return nil, false
			}
			terms = append(terms, a.term(kindStart, firstCharacters(v, maxStart)))
		case TermWords:
			words := slices.Collect(wordsOf(v))
			if len(words) == 0 {
				return nil, false
			}
			// The longest word is likely the rarest.
			terms = append(terms, a.term(kindWord, slices.MaxFunc(words, func(a, b string) int {
				return utf8.RuneCountInString(a) - utf8.RuneCountInString(b)
			})))
		}
	}
	return terms, true
}

func (a termBuilder) term(kind byte, value string) string {
	return term(a.profile, a.field, kind, value)
}
