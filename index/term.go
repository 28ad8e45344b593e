package index

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
)

// All terms are stored in one bleve field, with the prefix shown below. Having one dictionary per segment instead of
// forty makes small segments cheap to search and merge.
//
//	profile | field | kind | value

// maxStart is the length in characters of the longest term of TermPrefix.
const maxStart = 4

// maxTermBytes is the length to which a term's value is truncated. Longer values are still found as candidates.
const maxTermBytes = 256

// MaxAlternatives bounds the terms that one requirement is made of. Beyond it
// the requirement is dropped: the other ones find the candidates.
const MaxAlternatives = 1024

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
	return string(AppendTerm(make([]byte, 0, 64), profile, f, kind, value))
}

// AppendTerm appends the term that has the given parts.
func AppendTerm(b []byte, profile uint8, f Field, kind byte, value string) []byte {
	b = append(b, profile, byte(f), kind)
	return append(b, value[:min(len(value), maxTermBytes)]...)
}

// TermFunc receives the parts of a term, so that indexing need not allocate each one.
type TermFunc func(profile uint8, f Field, kind byte, value string)

// TermsOfValue calls add with every term of a field's value. Terms may repeat.
func (p *Profile) TermsOfValue(f Field, value string, add TermFunc) {
	for _, t := range p.Terms {
		if t.Field == f {
			t.of(p.Number, value, add)
		}
	}
}

// DistinctTerms returns the set of a document's terms.
func (p *Profile) DistinctTerms(d Document) map[string]bool {
	terms := map[string]bool{}
	add := func(profile uint8, f Field, kind byte, value string) { terms[term(profile, f, kind, value)] = true }
	for f, value := range d.All() {
		p.TermsOfValue(f, value, add)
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
func (t TermSpec) of(profile uint8, value string, add TermFunc) {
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

// Requirement is a criterion translated into terms. A document meets it if it has one of the terms, or a term found by
// one of the dictionary lookups.
type Requirement struct {
	Terms   []string
	Lookups []Lookup
}

// Lookup finds the terms in a dictionary that start with Head. If Edits is set, the rest of a term must be within that
// distance of Word.
type Lookup struct {
	Head, Word string
	Edits      int
}

// Requirements translates a conjunction into requirements that every matching document meets. Criteria that no term can
// express are omitted.
func (p *Profile) Requirements(all []Criterion) []Requirement {
	var needed []Requirement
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
	// Cheapest first: if a segment fails one Requirement, the rest are skipped.
	slices.SortStableFunc(needed, func(a, b Requirement) int {
		return cmp.Or(cmp.Compare(len(a.Lookups), len(b.Lookups)), cmp.Compare(len(a.Terms), len(b.Terms)))
	})
	return needed
}

func (p *Profile) require(needed []Requirement, c *Criterion) []Requirement {
	var any Requirement
	for one := range c.alternatives() {
		for _, f := range one.Fields {
			r, ok := p.termsFor(f, one)
			any.Terms = append(any.Terms, r.Terms...)
			if !ok || len(any.Terms) > MaxAlternatives {
				return needed
			}
			for _, l := range r.Lookups {
				isSame := func(m Lookup) bool { return m.Head == l.Head && m.Word == l.Word && m.Edits == l.Edits }
				if !slices.ContainsFunc(any.Lookups, isSame) {
					any.Lookups = append(any.Lookups, l)
				}
			}
		}
	}
	slices.Sort(any.Terms)
	any.Terms = slices.Compact(any.Terms)
	return append(needed, any)
}

// termsFor returns a requirement met by every document whose field f satisfies c, using the most precise applicable
// kind of term. It returns false if no kind applies.
func (p *Profile) termsFor(f Field, c *Criterion) (Requirement, bool) {
	for _, kind := range []TermKind{TermExact, TermDate, TermPrefix, TermWords} {
		at := slices.IndexFunc(p.Terms, func(t TermSpec) bool { return t.Field == f && t.Kind == kind })
		if at < 0 {
			continue
		}
		a := termBuilder{p.Number, p.Terms[at].field(), p.Terms[at].PrefixLen}
		if c.Op == Near || c.Op == WordPrefix {
			if kind == TermWords {
				var r Requirement
				for _, v := range c.Values {
					switch {
					case c.Op == WordPrefix:
						r.Lookups = append(r.Lookups, Lookup{Head: a.term(kindWord, v)})
					case c.Edits == 0:
						r.Terms = append(r.Terms, a.term(kindWord, v))
					default:
						r.Lookups = append(r.Lookups, Lookup{Head: a.term(kindWord, ""), Word: v, Edits: c.Edits})
					}
				}
				return r, true
			}
			continue
		}
		if terms, ok := a.terms(kind, c); ok {
			return Requirement{Terms: terms}, true
		}
	}
	return Requirement{}, false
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

// TermDigest is an order-independent fingerprint of a document's terms: the sum of their hashes.
type TermDigest uint64

// Digest returns the fingerprint that d has when it is indexed correctly.
func (p *Profile) Digest(d Document) TermDigest {
	var sum TermDigest
	for term := range p.DistinctTerms(d) {
		sum += TermDigest(xxhash.Sum64String(term))
	}
	return sum
}
