package engine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"vertebra/index"
)

// A search yields a segment's documents by their numbers.
func TestASegmentHasItsDocumentsInOrder(t *testing.T) {
	e := open(t, Options{BatchInterval: time.Hour})
	var entries []entry
	for id := range 100 {
		entries = append(entries, entry{Shard: 1, Index: 1, ID: fmt.Sprint(id), Profile: 1, Document: named("smith", "19700314")})
	}
	feed(t, e, entries...)
	flush(t, e)
	var ids []string
	q := &index.Query{Profile: e.profiles[1], Any: [][]index.Criterion{{is(family, "smith")}}}
	err := candidates(t.Context(), e, q, []uint16{1}, func(_ uint16, id string) bool {
		ids = append(ids, id)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(ids) != len(entries) || !slices.IsSorted(ids) {
		t.Errorf("found %q, want all IDs in order", ids)
	}
}
