package index

import (
	"maps"
	"slices"
	"strings"
)

// Tally describes how to reduce the matches of a query to [Totals], for a list that is too long to return. An item is the
// Match.Subject of one document. Unlike matches, equal items count separately.
//
// Postings must cover the query, with one value of a composite's first part in each scan, and each document must have
// at most one of the scanned postings.
type Tally struct {
	// If set, Groups counts the documents of each item. There must be few distinct items.
	Groups bool
	// First is the number of items to list: the lowest ones above After.
	First int
	After string
	// Ordered declares that the query's one scan yields the items in ascending order, and that only Totals.First is needed.
	Ordered bool
	// If set, counting may stop once it has reached Most. Only Totals.Count is then valid.
	Most int
	// If set, SetApart reports whether an item is listed in Totals.Apart instead of being counted.
	SetApart func(item string) bool
	// If set, Owners gives the documents of some subjects another treatment.
	Owners *Owners
}

// Treatment is what a tally does with a document.
type Treatment uint8

// The treatments.
const (
	TreatAsUsual Treatment = iota
	TreatAsAbsent
	TreatApart
)

// Owners describes the subjects whose documents a tally does not treat as usual.
type Owners struct {
	// Once the named Backfill is complete, each such subject has a posting in Field. Its value is a zero byte, the
	// subject, another zero byte, and whatever Treat depends on.
	Field    uint16
	Backfill string
	// Treat receives the attributes of the subject's own record in Table, or nil if there is none.
	Table uint8
	Treat func(attributes []byte) Treatment
}

// tallyLimit is the Query.Limit of a tally, whose matches are encoded totals.
const tallyLimit = 1 << 20

// Tallied turns q into a tally with the given Query.Name and Query.Args, and returns it.
func (q *Query) Tallied(t Tally, name string, args []byte) *Query {
	q.Tally, q.Limit, q.Name, q.Args = &t, tallyLimit, name, args
	return q
}

// Totals is the result of a tally.
type Totals struct {
	// Count is the number of documents, without those in Apart.
	Count  int
	Groups map[string]int
	// First is in ascending order. Until [Tally.Finish] is called, it may have further items in any order.
	First []string
	// Apart is in no order.
	Apart []string
	// If bound is set, First has all the items below it, but may lack the others.
	bound string
}

// Clone returns a copy that can be modified.
func (t *Totals) Clone() Totals {
	return Totals{t.Count, maps.Clone(t.Groups), slices.Clone(t.First), slices.Clone(t.Apart), t.bound}
}

// Interrupt records that an ordered scan has stopped after the last item of First.
func (t *Totals) Interrupt() {
	if len(t.First) > 0 {
		t.bound = t.First[len(t.First)-1]
	}
}

// Add adds a document to the totals. It copies the item if it keeps it.
func (t *Tally) Add(to *Totals, item string, treatment Treatment) {
	switch {
	case treatment == TreatAsAbsent:
		return
	case treatment == TreatApart || t.SetApart != nil && t.SetApart(item):
		to.Apart = append(to.Apart, strings.Clone(item))
		return
	}
	to.Count++
	if t.Groups {
		to.addGroup(strings.Clone(item), 1)
	}
	if t.First > 0 && item > t.After && (to.bound == "" || item < to.bound) {
		to.First = append(to.First, strings.Clone(item))
	}
	if len(to.First) > 2*t.First {
		t.Finish(to)
	}
}

// Remove is the inverse of Add. Afterwards, [Tally.IsShort] may be true.
func (t *Tally) Remove(from *Totals, item string, treatment Treatment) {
	switch {
	case treatment == TreatAsAbsent:
		return
	case treatment == TreatApart || t.SetApart != nil && t.SetApart(item):
		from.Apart = removeOne(from.Apart, item)
		return
	}
	from.Count--
	if t.Groups {
		from.addGroup(strings.Clone(item), -1)
	}
	from.First = removeOne(from.First, item)
}

func removeOne(items []string, item string) []string {
	if i := slices.Index(items, item); i >= 0 {
		return slices.Delete(items, i, i+1)
	}
	return items
}

// IsShort reports whether items that the totals did not keep may belong in Totals.First.
func (t *Tally) IsShort(totals *Totals) bool {
	return totals.bound != "" && len(totals.First) < t.First
}

func (t *Totals) addGroup(item string, count int) {
	if t.Groups == nil {
		t.Groups = map[string]int{}
	}
	t.Groups[item] += count
	if count < 0 && t.Groups[item] == 0 {
		delete(t.Groups, item)
	}
}

// Finish sorts and shortens Totals.First after calls of Add.
func (t *Tally) Finish(totals *Totals) {
	slices.Sort(totals.First)
	if t.First > 0 && len(totals.First) >= t.First {
		totals.First, totals.bound = totals.First[:t.First], totals.First[t.First-1]
	}
}

// Merge adds the totals of other documents. Both must be finished, and part is not modified.
func (t *Tally) Merge(to, part *Totals) {
	to.Count += part.Count
	for item, count := range part.Groups {
		to.addGroup(item, count)
	}
	to.Apart = append(to.Apart, part.Apart...)
	a, b := to.First, part.First
	to.First = make([]string, min(t.First, len(a)+len(b)))
	for i := range to.First {
		if len(b) == 0 || len(a) > 0 && a[0] <= b[0] {
			to.First[i], a = a[0], a[1:]
		} else {
			to.First[i], b = b[0], b[1:]
		}
	}
}

// Suffices reports whether a scan that has found part can stop, given the finished totals of other scans.
func (t *Tally) Suffices(part, others *Totals) bool {
	if t.Most > 0 {
		return part.Count+others.Count >= t.Most
	}
	n := len(part.First)
	if !t.Ordered || n == 0 {
		return false
	}
	return n >= t.First || len(others.First) == t.First && part.First[n-1] >= others.First[t.First-1]
}

// The first byte of a match that encodes a part of some totals.
const (
	matchCount = "#"
	matchGroup = "*"
	matchFirst = "="
	matchApart = "!"
)

// Matches encodes totals as the result of a search. source must differ between the nodes that take part in one search,
// and must not contain a space.
func (t *Totals) Matches(source string) []Match {
	all := make([]Match, 0, 1+len(t.Groups)+len(t.First)+len(t.Apart))
	all = append(all, Match{Subject: matchCount + source + " ", Score: float64(t.Count)})
	for item, count := range t.Groups {
		all = append(all, Match{Subject: matchGroup + source + " " + item, Score: float64(count)})
	}
	for _, item := range t.First {
		all = append(all, Match{Subject: matchFirst + " " + item, Score: 1})
	}
	for _, item := range t.Apart {
		all = append(all, Match{Subject: matchApart + " " + item, Score: 1})
	}
	return all
}

// Totals decodes and merges the matches of a search.
func (t *Tally) Totals(matches []Match) (totals Totals) {
	for _, m := range matches {
		head, item, _ := strings.Cut(m.Subject, " ")
		switch head[:min(1, len(head))] {
		case matchCount:
			totals.Count += int(m.Score)
		case matchGroup:
			totals.addGroup(item, int(m.Score))
		case matchFirst:
			totals.First = append(totals.First, item)
		case matchApart:
			totals.Apart = append(totals.Apart, item)
		}
	}
	t.Finish(&totals)
	return totals
}
