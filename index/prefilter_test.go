package index

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

func TestValueStartsRejectNoMatch(t *testing.T) {
	field := rapid.SampledFrom([]Field{1, 2, 200})
	value := rapid.SampledFrom([]string{"", "a", "ab", "abc", "abcd", "abcde", "abd", "é", "b", strings.Repeat("ab", 70)})
	rejected := 0
	property.Check(t, func(t *rapid.T) {
		var q Query
		for range rapid.IntRange(1, 3).Draw(t, "conjunctions") {
			q.Any = append(q.Any, []Criterion{{
				Fields: rapid.SliceOfN(field, 1, 2).Draw(t, "fields"), Op: rapid.SampledFrom([]Op{Equal, Prefix}).Draw(t, "op"),
				Values: rapid.SliceOfN(value, 1, 2).Draw(t, "values"),
			}})
		}
		starts := newValueStarts(q.Any)
		for range 20 {
			var d Document
			for range rapid.IntRange(1, 3).Draw(t, "size") {
				d = d.With(field.Draw(t, "field"), value.Draw(t, "value"))
			}
			if len(d) == 0 || starts.occurIn(d) {
				continue
			}
			rejected++
			if q.Matches(d) {
				t.Fatalf("%q matches %+v, but is rejected", d, q.Any)
			}
		}
	})
	if rejected == 0 {
		t.Error("no document was rejected")
	}
}
