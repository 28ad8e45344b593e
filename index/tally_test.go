package index

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// Totals that are computed in shards, merged on nodes and sent as matches are those of all documents.
func TestTallyOfParts(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		tally := &Tally{Groups: true, First: rng.IntN(12), After: fmt.Sprint(rng.IntN(5))}
		tally.SetApart = func(item string) bool { return strings.HasSuffix(item, "7") }
		want := Totals{Groups: map[string]int{}}
		var matches []Match
		serial := 0
		for node := range 1 + rng.IntN(3) {
			var ofNode Totals
			for range rng.IntN(4) {
				var part Totals
				for range rng.IntN(60) {
					serial++
					item, treatment := fmt.Sprint(rng.IntN(10), " ", serial), Treatment(max(0, rng.IntN(8)-5))
					tally.Add(&part, item, treatment)
					switch {
					case treatment == TreatAsAbsent:
					case treatment == TreatApart || tally.SetApart(item):
						want.Apart = append(want.Apart, item)
					default:
						want.Count++
						want.Groups[item]++
						if item > tally.After {
							want.First = append(want.First, item)
						}
					}
				}
				tally.Finish(&part)
				tally.Merge(&ofNode, &part)
			}
			matches = append(matches, ofNode.Matches(fmt.Sprint(node))...)
		}
		got := tally.Totals(matches)
		slices.Sort(got.Apart)
		slices.Sort(want.Apart)
		slices.Sort(want.First)
		want.First = want.First[:min(len(want.First), tally.First)]
		if got.Count != want.Count || !maps.Equal(got.Groups, want.Groups) || !slices.Equal(got.First, want.First) ||
			!slices.Equal(got.Apart, want.Apart) {
			t.Fatalf("first %d after %q:\n got %+v\nwant %+v", tally.First, tally.After, got, want)
		}
	}
}

func TestTallySuffices(t *testing.T) {
	t.Parallel()
	ordered, capped := Tally{First: 2, Ordered: true}, Tally{Most: 5}
	first := func(items ...string) Totals { return Totals{First: items} }
	for i, c := range []struct {
		tally        Tally
		part, others Totals
		want         bool
	}{
		{ordered, first(), first("a", "b"), false},
		{ordered, first("c", "d"), first(), true},
		{ordered, first("c"), first("a"), false},
		{ordered, first("c"), first("a", "b"), true},
		{ordered, first("c"), first("a", "d"), false},
		{Tally{First: 2}, first("c", "d"), first("a", "b"), false},
		{capped, Totals{Count: 2}, Totals{Count: 2}, false},
		{capped, Totals{Count: 2}, Totals{Count: 3}, true},
	} {
		if got := c.tally.Suffices(&c.part, &c.others); got != c.want {
			t.Errorf("case %d: got %v", i, got)
		}
	}
}
