package index

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"
)

const (
	// maxScans bounds the scans of one plan. Beyond it many short scans cost more than the
	// engine's intersection.
	maxScans = 64
	// maxSplit limits the number of multi-field criteria that the planner expands.
	maxSplit = 4
)

// Scan is one contiguous run of a composite's postings: Low <= value < High. A
// nil bound is open.
type Scan struct {
	// Field is the composite's number.
	Field     uint16
	Low, High []byte

	tests []partTest
}

// partTest is a filter on one part of a posting's value.
type partTest struct {
	part      int
	criterion Criterion
}

// MayMatch reports whether a posting within the scan may match, judging by its value alone. This avoids reading most
// candidate documents for a pattern such as Sm*t*.
func (s *Scan) MayMatch(value []byte) bool {
	if len(s.tests) == 0 {
		return true
	}
	test, part := 0, 0
	text := unsafe.String(unsafe.SliceData(value), len(value)) // a copy would cost as much as the tests
	for rest, more := text, true; more; part++ {
		var one string
		one, rest, more = strings.Cut(rest, string(rune(separator)))
		for ; test < len(s.tests) && s.tests[test].part == part; test++ {
			if !s.tests[test].criterion.fits(one) {
				return false
			}
		}
	}
	return true
}

// plan returns scans that cover a superset of the documents matching a conjunction. If no composite applies, the plan's
// score is 0 and the engine must be used.
//
// It picks the composite constrained by the most criteria: equality on the leading parts, then a prefix or range on the
// next. Criteria with several values or fields multiply the scans. An unsatisfiable conjunction gets a plan with no
// scans.
func (p *Profile) plan(all []Criterion) plan {
	var several []int
	for i := range all {
		if len(all[i].Fields) > 1 && len(several) < maxSplit {
			several = append(several, i)
		}
	}
	best := plan{}
	for split := range 1 << len(several) {
		chosen := slices.DeleteFunc(slices.Clone(several), func(i int) bool {
			return split&(1<<slices.Index(several, i)) == 0
		})
		if candidate := p.planSplit(all, chosen); candidate.betterThan(best) {
			best = candidate
		}
	}
	return best
}

// plan is a set of scans that evaluates a conjunction.
type plan struct {
	scans []Scan
	// score scores the plan's selectivity: 2 for each equality, 1 for a prefix or range, and 1 if the composite is
	// marked [Composite.Selective]. It is 0 if there is no plan.
	score int
	few   bool
	// equal is the number of leading parts that the scans fix.
	equal int
}

func (a plan) betterThan(b plan) bool {
	if a.score != b.score {
		return a.score > b.score
	}
	if a.few != b.few {
		return a.few
	}
	return len(a.scans) < len(b.scans)
}

// planSplit plans a conjunction by expanding the multi-field criteria listed in split. Every combination of their
// fields must have a composite.
func (p *Profile) planSplit(all []Criterion, split []int) plan {
	if len(split) == 0 {
		return p.planComposite(all)
	}
	whole := plan{}
	for i, field := range all[split[0]].Fields {
		choice := slices.Clone(all)
		choice[split[0]].Fields = []Field{field}
		part := p.planSplit(choice, split[1:])
		if part.score == 0 || len(whole.scans)+len(part.scans) > maxScans {
			return plan{}
		}
		if i == 0 || part.score < whole.score {
			whole.score = part.score
		}
		whole.scans = append(whole.scans, part.scans...)
	}
	return whole
}

// planComposite returns the best plan over one composite, using only single-field criteria. Criteria on the composite's
// parts also become filters.
func (p *Profile) planComposite(all []Criterion) plan {
	best, by := plan{}, (*Composite)(nil)
	for i := range p.Composites {
		candidate := p.Composites[i].cover(all)
		if p.Composites[i].Selective && candidate.score > 1 {
			candidate.score, candidate.few = candidate.score+1, true
		}
		if candidate.score < 2 && len(p.Terms) > 0 {
			continue // a lone prefix or range: the engine's intersection is narrower
		}
		if candidate.betterThan(best) {
			best, by = candidate, &p.Composites[i]
		}
	}
	if by == nil {
		return best
	}
	// Filtering is safe because a document has a posting for each combination of its values, so a matching document has
	// one that passes all the filters.
	var tests []partTest
	for i, part := range by.Parts {
		if asked := part.criterionFor(all); i >= best.equal && part.PrefixLen == 0 && asked != nil {
			tests = append(tests, partTest{i, *asked})
		}
	}
	for i := range best.scans {
		best.scans[i].tests = tests
	}
	return best
}

// criterionFor returns the first single-field criterion on the part's field, or nil. Only one can be used, because several
// criteria may be met by different values and a posting holds just one.
func (p Part) criterionFor(all []Criterion) *Criterion {
	for i := range all {
		if c := &all[i]; len(c.Fields) == 1 && c.Fields[0] == p.Field && c.Op != Words {
			return c
		}
	}
	return nil
}

// cover plans scans over the longest prefix of the composite's parts that the criteria constrain.
func (c *Composite) cover(all []Criterion) plan {
	if len(c.Parts) == 0 || c.Parts[0].criterionFor(all) == nil {
		return plan{} // the common case; avoid allocating
	}
	heads, narrowed := [][]byte{nil}, 0
	for i, part := range c.Parts {
		last := i == len(c.Parts)-1
		asked := part.criterionFor(all)
		if values, ok := part.equalTo(asked); ok {
			// Each head is extended by each value, and by the separator unless this is the last part.
			longer := make([][]byte, 0, len(heads)*len(values))
			for _, head := range heads {
				for _, value := range values {
					key := make([]byte, 0, len(head)+len(value)+len("\x00"))
					key = append(append(key, head...), value...)
					if !last {
						key = append(key, separator)
					}
					longer = append(longer, key)
				}
			}
			heads = longer
			narrowed += 2
			if len(heads) > maxScans {
				return plan{}
			}
			continue
		}
		spans := part.spans(asked, last)
		if spans == nil && narrowed == 0 || len(heads)*len(spans) > maxScans {
			return plan{}
		}
		if spans == nil {
			return plan{scans: c.scans(heads, nil), score: narrowed, equal: i}
		}
		return plan{scans: c.scans(heads, spans), score: narrowed + 1, equal: i}
	}
	scans := make([]Scan, 0, len(heads)) // heads are whole values now
	for _, key := range heads {
		scans = append(scans, Scan{Field: c.Number, Low: key, High: slices.Concat(key, []byte{0})})
	}
	return plan{scans: scans, score: narrowed, equal: len(c.Parts)}
}

// span is a run of values of one part.
type span struct{ low, high []byte } // high nil: to the end of the head

// scans returns the scans of spans under each head; without spans, all under each head.
func (c *Composite) scans(heads [][]byte, spans []span) []Scan {
	if spans == nil {
		spans = []span{{}}
	}
	var scans []Scan
	for _, head := range heads {
		for _, s := range spans {
			scan := Scan{Field: c.Number, Low: append(slices.Clone(head), s.low...), High: Successor(head)}
			if s.high != nil {
				scan.High = append(slices.Clone(head), s.high...)
			}
			scans = append(scans, scan)
		}
	}
	return scans
}

// Successor returns the least string that is greater than every string that starts
// with prefix; nil when there is none.
func Successor(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			next := slices.Clone(prefix[:i+1])
			next[i]++
			return next
		}
	}
	return nil
}

// equalTo returns the possible values of the part, if c restricts it to a finite set.
func (p Part) equalTo(c *Criterion) ([]string, bool) {
	if c == nil {
		return nil, false
	}
	values := make([]string, 0, len(c.Values))
	if c.Op == Range && (len(c.Values) != 2 || c.Values[0] != c.Values[1] || c.Values[0] == "") {
		return nil, false
	}
	for _, v := range c.Values {
		switch c.Op {
		case Equal, Range: // a range of one value
		case Prefix:
			if !p.decidedBy(v) {
				return nil, false
			}
		case Wildcard:
			start := literalStart(v)
			if start != v && !p.decidedBy(start) {
				return nil, false
			}
			v = start
		default:
			return nil, false
		}
		if v = p.cut(v); v != "" && !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	return values, true
}

// decidedBy reports whether all values with this prefix are truncated to the same string.
func (p Part) decidedBy(start string) bool {
	return p.PrefixLen > 0 && utf8.RuneCountInString(start) >= p.PrefixLen
}

// spans returns the ranges of the part's values that c allows, or nil if c does not restrict them.
func (p Part) spans(c *Criterion, last bool) []span {
	if c == nil {
		return nil
	}
	switch c.Op {
	case Range:
		if len(c.Values) != 2 || c.Values[0] == "" && c.Values[1] == "" {
			return nil
		}
		from, to := c.Values[0], c.Values[1]
		s := span{low: []byte(p.cut(from))}
		switch {
		case to == "":
		case to < from:
			return []span{}
		case last:
			s.high = append([]byte(p.cut(to)), separator)
		default: // include keys in which the separator follows this value
			s.high = append([]byte(p.cut(to)), separator+1)
		}
		return []span{s}
	case Prefix, Wildcard:
		var spans []span
		for _, start := range c.Values {
			if c.Op == Wildcard {
				start = literalStart(start)
			}
			if start = p.cut(start); start == "" {
				return nil
			}
			spans = append(spans, span{[]byte(start), Successor([]byte(start))})
		}
		// Drop prefixes that are covered by a shorter one.
		slices.SortFunc(spans, func(a, b span) int { return bytes.Compare(a.low, b.low) })
		kept := spans[:0]
		for _, s := range spans {
			if len(kept) == 0 || !bytes.HasPrefix(s.low, kept[len(kept)-1].low) {
				kept = append(kept, s)
			}
		}
		return kept
	}
	return nil
}
