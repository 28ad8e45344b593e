package index

import (
	"math/rand/v2"
	"testing"
	"time"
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

// The engine indexes the first update of the batch, and searches match the second update while it is queued.
func TestSameTermsBehindAQueuedUpdate(t *testing.T) {
	e, smith := open(t, Options{BatchInterval: time.Hour}), named("smith", "19700314")
	feed(t, e, entry{Shard: 1, Index: 7, ID: "a", Profile: 1, Document: smith})
	later := Update{Slot: 1, ID: "a", Profile: 1, Document: smith.With(unindexed, "x"), SameTerms: true}
	if err := e.Append([]Update{later}, Position{1, 8}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		wantFound(t, found(t, e, []uint16{1}, is(family, "smith"), is(unindexed, "x")), "1/a")
		flush(t, e)
	}
	if got := e.Indexed(1); got != 8 {
		t.Errorf("indexed through %d, want 8", got)
	}
}
