package demographics

import (
	"math/rand/v2"
	"slices"
	"testing"

	"vertebra/api/framework/matching"
)

func TestBlocksOfSketchesLoseNoCandidate(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	name := func() string {
		letters := make([]byte, rng.IntN(11))
		for i := range letters {
			letters[i] = "aeioubdlmnrstz-"[rng.IntN(15)]
		}
		return string(letters)
	}
	var list sketchList
	for i := range 300 {
		var d documentBuilder
		for range 1 + rng.IntN(5) {
			family := name()
			d.add(fieldFamily, family)
			d.sounds(fieldFamilySound, family)
			d.add(fieldGiven, name())
		}
		list.add(sketchOf(d.document), i)
	}
	for range 300 {
		p := matching.Probe{Name: matching.Name{Family: name(), Given: name()}}
		test := newMatcher(probeSearch(p, 1)).fuzzyTest()
		var want []int
		for i, s := range list.sketches {
			if test.mayMatch(&s) {
				want = append(want, i)
			}
		}
		if got := slices.Collect(list.passing(test)); !slices.Equal(got, want) {
			t.Fatalf("%+v: got %v, want %v", p, got, want)
		}
	}
}
