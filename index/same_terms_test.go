package index

import (
	"math/rand/v2"
	"testing"
)

// unindexed is a field of person that has no terms.
const unindexed = notes + 1

func TestSameTermsImpliesEqualDigests(t *testing.T) {
	profile, random, same := person(), rand.New(rand.NewPCG(1, 2)), 0
	draw := func() (d Document) {
		for range random.IntN(4) {
			d = d.With([]Field{family, past, unindexed}[random.IntN(3)], []string{"ann", "anne"}[random.IntN(2)])
		}
		return d
	}
	for range 2000 {
		if a, b := draw(), draw(); string(a) != string(b) && profile.SameTerms(a, b) {
			same++
			if profile.Digest(a) != profile.Digest(b) {
				t.Fatalf("SameTerms(%q, %q) is true, but the terms differ", a, b)
			}
		}
	}
	if same == 0 {
		t.Error("no different documents had the same terms")
	}
}
