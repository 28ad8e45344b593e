package engine

import (
	"fmt"
	"testing"
	"time"
)

func TestWipeEmptiesItsSlotsInOrder(t *testing.T) {
	e := open(t, Options{BatchInterval: time.Hour})
	for shard := uint16(1); shard <= 2; shard++ {
		feed(t, e, entry{Shard: shard, Index: 1, ID: "indexed", Profile: 1, Document: named("smith", "19700314")})
	}
	flush(t, e)
	feed(t, e,
		entry{Shard: 1, Index: 2, ID: "queued", Profile: 1, Document: named("smith", "19700314")},
		entry{Shard: 1, Index: 3, Wipe: true},
		entry{Shard: 1, Index: 3, ID: "after", Profile: 1, Document: named("smith", "19700314")},
		entry{Shard: 1, Index: 4, ID: "indexed", Profile: 1, Document: named("jones", "19700314")})
	flush(t, e)
	wantFound(t, found(t, e, []uint16{1, 2}, is(family, "smith")), "1/after", "2/indexed")
	wantFound(t, found(t, e, []uint16{1, 2}, is(family, "jones")), "1/indexed")
	if got := e.Indexed(1); got != 4 {
		t.Errorf("indexed %d, want 4", got)
	}
}

// A wipe can span several batches.
func TestWipeOfABigShard(t *testing.T) {
	e := open(t, Options{BatchInterval: time.Hour, WipeDocuments: 64})
	const many = 1000
	for i := range many {
		feed(t, e, entry{Shard: 1, Index: uint64(i + 1), ID: fmt.Sprint(i), Profile: 1, Document: named("smith", "19700314")})
	}
	flush(t, e)
	feed(t, e,
		entry{Shard: 1, Index: many + 1, Wipe: true},
		entry{Shard: 1, Index: many + 2, ID: "after", Profile: 1, Document: named("smith", "19700314")},
		entry{Shard: 2, Index: 1, ID: "other", Profile: 1, Document: named("smith", "19700314")})
	wantIn(t, found(t, e, []uint16{1, 2}, is(family, "smith")), "1/after", "2/other")
	flush(t, e)
	wantFound(t, found(t, e, []uint16{1, 2}, is(family, "smith")), "1/after", "2/other")
}

func wantIn(t testing.TB, got []string, want ...string) {
	t.Helper()
	have := map[string]bool{}
	for _, id := range got {
		have[id] = true
	}
	for _, id := range want {
		if !have[id] {
			t.Errorf("%s is missing", id)
		}
	}
}

// The sandbox empties everything before each test case.
func BenchmarkWipe(b *testing.B) {
	for _, documents := range []int{0, 2000} {
		b.Run(fmt.Sprint(documents), func(b *testing.B) {
			e, c, index := openBench(b), newPatientGenerator(), uint64(0)
			for b.Loop() {
				b.StopTimer()
				for i := range documents {
					index++
					feed(b, e, entry{Shard: 1, Index: index, ID: fmt.Sprint(i), Profile: 1, Document: c.person()})
				}
				flush(b, e)
				index++
				b.StartTimer()
				feed(b, e, entry{Shard: 1, Index: index, Wipe: true})
				flush(b, e)
			}
		})
	}
}
