package index

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// Changes that share a batch with a rebuild keep their order, although the batch becomes several segments.
func TestRebuildOnSeveralCores(t *testing.T) {
	e := open(t, Options{BatchDocuments: 10, Builders: 4, BatchInterval: time.Hour})
	update := func(id int, name string, rebuilds bool) Update {
		return Update{Slot: 1, ID: fmt.Sprint(id), Profile: 1, Document: named(name, "19700314"), Rebuilds: rebuilds}
	}
	updates := []Update{update(5, "jones", false)}
	var want []string
	for id := range 70 {
		if updates = append(updates, update(id, "smith", true)); id > 1 {
			want = append(want, fmt.Sprint("1/", id))
		}
	}
	updates = append(updates, update(0, "jones", false), Update{Slot: 1, ID: "1", Profile: 1})
	if err := e.Append(updates, Position{Shard: 1, Index: 9}); err != nil {
		t.Fatal(err)
	}
	flush(t, e)
	slices.Sort(want)
	wantFound(t, found(t, e, []uint16{1}, is(family, "smith")), want...)
	wantFound(t, found(t, e, []uint16{1}, is(family, "jones")), "1/0")

	b := batch{documents: map[string]*Update{}}
	for i := range updates {
		b.documents[updates[i].ID] = &updates[i]
	}
	if parts := e.divide(b); len(parts) != 1+4 || len(parts[0]) != 2 {
		t.Errorf("the parts are %q, want the two changes and then four others", parts)
	}
}
