package index

import (
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Matcher is a compiled form of [Query.Matches] that makes a single pass over each document. It is safe for concurrent
// use, provided that the query is not modified.
type Matcher struct {
	query *Query
	asked []fieldCriterion
	needs []uint64 // for each conjunction, a bit mask of its criteria
}

// fieldCriterion associates a criterion with one of its fields.
type fieldCriterion struct {
	field     Field
	bit       uint64
	criterion *Criterion
}

// Matcher returns the query's matcher.
func (q *Query) Matcher() *Matcher {
	m := &Matcher{query: q}
	bits := 0
	for _, all := range q.Any {
		need := uint64(0)
		for i := range all {
			bit := uint64(1) << bits // 0 from the 65th on
			for c := range all[i].alternatives() {
				for _, f := range c.Fields {
					m.asked = append(m.asked, fieldCriterion{f, bit, c})
				}
			}
			need |= bit
			bits++
		}
		m.needs = append(m.needs, need)
	}
	if bits > 64 {
		m.needs = nil
	}
	return m
}

// Matches is equivalent to [Query.Matches].
func (m *Matcher) Matches(d Document) bool {
	if m.needs == nil {
		return m.query.Matches(d)
	}
	met := uint64(0)
	for f, v := range d.All() {
		for i := range m.asked {
			if a := &m.asked[i]; a.field == f && met&a.bit == 0 && a.criterion.fits(v) {
				met |= a.bit
			}
		}
	}
	for _, need := range m.needs {
		if met&need == need {
			return true
		}
	}
	return false
}

// matches reports whether any value of any of the criterion's fields fits.
func (c *Criterion) matches(d Document) bool {
	for one := range c.alternatives() {
		for f, v := range d.All() {
			if slices.Contains(one.Fields, f) && one.fits(v) {
				return true
			}
		}
	}
	return false
}

// alternatives yields the criteria in c.Or, or c itself if there are none.
func (c *Criterion) alternatives() iter.Seq[*Criterion] {
	return func(yield func(*Criterion) bool) {
		if len(c.Or) == 0 {
			yield(c)
			return
		}
		for i := range c.Or {
			if !yield(&c.Or[i]) {
				return
			}
		}
	}
}

// fits reports whether one value of a document satisfies the criterion.
func (c *Criterion) fits(value string) bool {
	switch c.Op {
	case Equal:
		return slices.Contains(c.Values, value)
	case Range:
		return inRange(value, c.Values)
	case Near, WordPrefix:
		for word := range wordsOf(value) {
			for _, asked := range c.Values {
				if word == asked || c.Op == WordPrefix && strings.HasPrefix(word, asked) || c.Edits > 0 && EditDistance(word, asked) <= c.Edits {
					return true
				}
			}
		}
		return false
	}
	for _, asked := range c.Values {
		switch c.Op {
		case Prefix:
			if strings.HasPrefix(value, asked) {
				return true
			}
		case Wildcard:
			if wildcardFits(asked, value) {
				return true
			}
		case Words:
			return hasWords(value, asked)
		}
	}
	return false
}

// wordsOf splits text at white space, hyphens and control characters.
func wordsOf(text string) iter.Seq[string] {
	return strings.FieldsFuncSeq(text, func(r rune) bool { return r <= ' ' || r == '-' || unicode.IsSpace(r) })
}

// inRange reports whether bounds[0] <= value <= bounds[1]. An empty bound is unlimited. It returns false unless there
// are exactly two bounds.
func inRange(value string, bounds []string) bool {
	return len(bounds) == 2 &&
		bounds[0] <= value && (bounds[1] == "" || value <= bounds[1])
}

// wildcardFits reports whether the whole value matches pattern, in which * matches any run of characters and ? exactly
// one.
//
// It needs to backtrack only to the most recent star, so it runs in O(len(pattern) * len(value)) rather than
// exponential time.
func wildcardFits(pattern, value string) bool {
	if last := len(pattern) - 1; last > 0 && pattern[0] == '*' && pattern[last] == '*' {
		if part := pattern[1:last]; strings.IndexByte(part, '*') < 0 && strings.IndexByte(part, '?') < 0 {
			return strings.Contains(value, part)
		}
	}
	// Up to the first star or multi-byte character, bytes can be compared directly. Most values are rejected there.
	p := 0
	for ; p < len(pattern) && p < len(value) && pattern[p] != '*' && value[p] < utf8.RuneSelf; p++ {
		if pattern[p] != '?' && pattern[p] != value[p] {
			return false
		}
	}
	v, star, resume := p, -1, 0
	for v < len(value) {
		_, size := utf8.DecodeRuneInString(value[v:])
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star, resume = p, v
			p++
		case p < len(pattern) && pattern[p] == '?':
			p++
			v += size
		case p < len(pattern) && strings.HasPrefix(pattern[p:], value[v:v+size]):
			p += size
			v += size
		case star >= 0:
			_, size := utf8.DecodeRuneInString(value[resume:])
			resume += size
			p, v = star+1, resume
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// literalStart returns the part of a wildcard pattern before its first * or ?.
func literalStart(pattern string) string {
	if at := strings.IndexAny(pattern, "*?"); at >= 0 {
		return pattern[:at]
	}
	return pattern
}

// hasWords reports whether text contains every word in asked as a whole word. An empty query matches nothing, rather
// than every document.
func hasWords(text, asked string) bool {
	has := false
	for word := range wordsOf(asked) {
		has = false
		for w := range wordsOf(text) {
			if has = w == word; has {
				break
			}
		}
		if !has {
			return false
		}
	}
	return has
}
