package engine

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/index"
	"vertebra/lab/property"
)

// Short values over a small alphabet make matches likely.
func nameValue() *rapid.Generator[string] { return rapid.StringMatching(`[abé]{1,5}`) }
func dateValue() *rapid.Generator[string] {
	return rapid.OneOf(
		rapid.StringMatching(`19(69|70|71)(0[1-3]|1[12])(0[1-9]|3[01])`),
		rapid.SampledFrom([]string{"1970", "197002", "18491231", "21500101", "99999999", "x", "19700299"}))
}
func wordsValue() *rapid.Generator[string] { return rapid.StringMatching(`[ab]{1,2}( [ab]{1,2}){0,3}`) }

func valueOf(f index.Field) *rapid.Generator[string] {
	switch f {
	case birth:
		return dateValue()
	case notes:
		return wordsValue()
	}
	return nameValue()
}

func documentValue() *rapid.Generator[index.Document] {
	return rapid.Custom(func(t *rapid.T) index.Document {
		var d index.Document
		for f := family; f <= notes; f++ {
			for range rapid.IntRange(0, 2).Draw(t, "values") {
				d = d.With(f, valueOf(f).Draw(t, "value"))
			}
		}
		return d
	})
}

// criterionValue draws a condition, most often on values that some document has.
func criterionValue(documents map[string]index.Document) *rapid.Generator[index.Criterion] {
	return rapid.Custom(func(t *rapid.T) index.Criterion {
		if rapid.IntRange(0, 5).Draw(t, "alternatives") == 0 {
			return index.Criterion{Or: rapid.SliceOfN(criterionValue(documents), 1, 3).Draw(t, "or")}
		}
		f := rapid.Custom(func(t *rapid.T) index.Field {
			return index.Field(rapid.IntRange(int(family), int(notes)).Draw(t, "field"))
		})
		c := index.Criterion{Fields: rapid.SliceOfNDistinct(f, 1, 2, rapid.ID).Draw(t, "fields")}
		value := valueOf(c.Fields[0])
		if known := knownValues(documents, c.Fields[0]); len(known) > 0 {
			value = rapid.OneOf(rapid.SampledFrom(known), rapid.SampledFrom(known), value)
		}
		c.Op = index.Op(rapid.IntRange(int(index.Equal), int(index.WordPrefix)).Draw(t, "op"))
		switch c.Op {
		case index.Range:
			c.Values = []string{rapid.OneOf(value, rapid.Just("")).Draw(t, "low"), rapid.OneOf(value, rapid.Just("")).Draw(t, "high")}
		case index.Wildcard:
			c.Values = rapid.SliceOfN(patternOf(value), 1, 2).Draw(t, "patterns")
		case index.Words:
			c.Values = []string{value.Draw(t, "words")}
		case index.Near:
			c.Edits = rapid.IntRange(0, 2).Draw(t, "edits")
			c.Values = rapid.SliceOfN(value, 0, 2).Draw(t, "values")
		case index.Prefix:
			c.Values = rapid.SliceOfN(startOf(value), 0, 2).Draw(t, "starts")
		default:
			c.Values = rapid.SliceOfN(value, 0, 2).Draw(t, "values")
		}
		return c
	})
}

func knownValues(documents map[string]index.Document, f index.Field) (values []string) {
	for _, id := range slices.Sorted(maps.Keys(documents)) {
		values = slices.AppendSeq(values, documents[id].Values(f))
	}
	return values
}

// startOf draws the first characters of a value.
func startOf(value *rapid.Generator[string]) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		v := value.Draw(t, "value")
		return firstCharacters(v, rapid.IntRange(1, 9).Draw(t, "characters"))
	})
}

// patternOf draws a value with some characters after the first replaced by wildcards.
func patternOf(value *rapid.Generator[string]) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		pattern := []rune(value.Draw(t, "value"))
		for i := 1; i < len(pattern); i++ {
			switch rapid.IntRange(0, 7).Draw(t, "wild") {
			case 0:
				pattern[i] = '?'
			case 1:
				pattern[i] = '*'
			}
		}
		return string(pattern) + rapid.SampledFrom([]string{"", "*", "?"}).Draw(t, "end")
	})
}

func queryValue(p *index.Profile, documents map[string]index.Document) *rapid.Generator[*index.Query] {
	return rapid.Custom(func(t *rapid.T) *index.Query {
		all := rapid.SliceOfN(criterionValue(documents), 1, 3)
		return &index.Query{Profile: p, Any: rapid.SliceOfN(all, 1, 2).Draw(t, "any")}
	})
}

// postingKey is a posting as storage keeps it, with the document's id.
type postingKey struct {
	field uint16
	value []byte
	id    string
}

// scanned returns the ids that the scans find in the postings of the documents.
func scanned(postings []postingKey, scans []index.Scan) map[string]bool {
	ids := map[string]bool{}
	for _, s := range scans {
		for _, k := range postings {
			if k.field == s.Field && bytes.Compare(k.value, s.Low) >= 0 && (s.High == nil || bytes.Compare(k.value, s.High) < 0) && s.MayMatch(k.value) {
				ids[k.id] = true
			}
		}
	}
	return ids
}

// world draws documents and the updates that produce them.
func world(t *rapid.T) (map[string]index.Document, []entry) {
	documents := map[string]index.Document{}
	var updates []entry
	for i, d := range rapid.SliceOfN(documentValue(), 1, 30).Draw(t, "documents") {
		id := fmt.Sprint(i)
		documents[id] = d
		updates = append(updates, entry{Shard: 1, Index: uint64(i + 1), ID: id, Profile: 1, Document: d})
	}
	return documents, updates
}

// For any documents and query, both the planned scans and the engine's terms cover every match.
func TestPlansAndTermsMissNothing(t *testing.T) {
	profile, planned := person(), 0
	property.Check(t, func(t *rapid.T) {
		documents, _ := world(t)
		var postings []postingKey
		for id, d := range documents {
			for _, p := range profile.Postings(d) {
				postings = append(postings, postingKey{p.Field, p.Value, id})
			}
		}
		for range 50 {
			q := queryValue(profile, documents).Draw(t, "query")
			want := matching(q, documents)
			for _, whole := range []bool{true, false} {
				if found := byPlan(q, whole, postings, &planned); found != nil {
					agree(t, "plan", want, found, documents, q)
				}
			}
			agree(t, "terms", want, byTerms(q, documents), documents, q)
		}
	})
	if planned == 0 {
		t.Error("no query had a plan")
	}
}

// byTerms returns the documents that meet the requirements of some conjunction.
func byTerms(q *index.Query, documents map[string]index.Document) map[string]bool {
	conjunctions := requirementsOf(q)
	ids := map[string]bool{}
	for id, d := range documents {
		terms := q.Profile.DistinctTerms(d)
		for _, needed := range conjunctions {
			meets := !slices.ContainsFunc(needed, func(r requirement) bool {
				return !r.metBy(terms)
			})
			if meets {
				ids[id] = true
			}
		}
	}
	return ids
}

// metBy reports whether a document with these terms meets the requirement.
func (r requirement) metBy(terms map[string]bool) bool {
	for term := range terms {
		if slices.Contains(r.terms, term) || slices.ContainsFunc(r.lookups, func(l lookup) bool { return l.finds(term) }) {
			return true
		}
	}
	return false
}

func (l lookup) finds(term string) bool {
	if l.automaton == nil {
		return strings.HasPrefix(term, l.head)
	}
	state := l.automaton.Start()
	for i := range len(term) {
		state = l.automaton.Accept(state, term[i])
	}
	return l.automaton.IsMatch(state)
}

// The real engine, including its queue, also misses no match.
func TestEngineMissesNothing(t *testing.T) {
	profile := person()
	property.Check(t, func(t *rapid.T) {
		documents, updates := world(t)
		dir, err := os.MkdirTemp("", "property")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		e, err := Open(Options{Dir: dir, Profiles: []*index.Profile{profile}, BatchInterval: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		// The first half is in bleve, the second in the queue.
		half := uint64(len(updates) / 2)
		feed(t, e, updates[:half]...)
		if err := e.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		feed(t, e, updates[half:]...)
		for range 20 {
			q := queryValue(profile, documents).Draw(t, "query")
			want := matching(q, documents)
			found := map[string]bool{}
			err := candidates(t.Context(), e, q, []uint16{1}, func(_ uint16, id string) bool {
				if found[id] {
					t.Fatalf("%s yielded twice", id)
				}
				found[id] = true
				return true
			})
			if err != nil {
				t.Fatal(err)
			}
			agree(t, "engine", want, found, documents, q)
		}
	})
}

func matching(q *index.Query, documents map[string]index.Document) map[string]bool {
	ids := map[string]bool{}
	for id, d := range documents {
		if q.Matches(d) {
			ids[id] = true
		}
		if q.Matcher().Matches(d) != ids[id] {
			panic(fmt.Sprintf("the matcher disagrees on %q for %+v", d, q.Any))
		}
	}
	return ids
}

// byPlan returns the documents found by the query's scans, or nil if the query needs the engine. Added composites are
// used only if whole is set.
func byPlan(q *index.Query, whole bool, postings []postingKey, planned *int) map[string]bool {
	scans, open := q.Plan(whole)
	if len(open) > 0 {
		return nil
	}
	if !whole {
		postings = slices.DeleteFunc(slices.Clone(postings), func(p postingKey) bool { return p.field == 7 })
	}
	*planned++
	return scanned(postings, scans)
}

func agree(t *rapid.T, way string, want, found map[string]bool, documents map[string]index.Document, q *index.Query) {
	t.Helper()
	for id := range want {
		if !found[id] {
			t.Fatalf("%s misses document %s %q for %+v", way, id, slices.Collect(maps.Values(maps.Collect(documents[id].All()))), q.Any)
		}
	}
}

func firstCharacters(text string, n int) string {
	characters := []rune(text)
	return string(characters[:min(n, len(characters))])
}
