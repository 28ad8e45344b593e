package engine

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
		updates = append(updates, update(id, "smith", true))
		if id > 1 {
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

// A wipe lists each document once, however many batches it takes. The next wipe starts from the beginning.
func TestWipeContinuesWhereItStopped(t *testing.T) {
	e := open(t, Options{WipeDocuments: 7, BatchInterval: time.Hour})
	var updates []Update
	for id := range 90 {
		u := Update{Slot: uint16(1 + id%3), ID: fmt.Sprint(id), Profile: 1, Document: named("smith", "19700314")}
		updates = append(updates, u)
	}
	if err := e.Append(updates, Position{Shard: 1, Index: 1}); err != nil {
		t.Fatal(err)
	}
	flush(t, e)
	lister := &Engine{bleve: e.bleve}
	for _, want := range []int{20, 10, 0} {
		if ids, err := lister.documentsOf(slots{2, 2}, 20); len(ids) != want || err != nil {
			t.Fatalf("%d IDs, %v; want %d", len(ids), err, want)
		}
	}
	feed(t, e, entry{Shard: 2, Index: 2, Wipe: true}, entry{Shard: 1, Index: 2, Wipe: true})
	flush(t, e)
	wantFound(t, found(t, e, []uint16{1, 2}, is(family, "smith")))
	if left := found(t, e, []uint16{3}, is(family, "smith")); len(left) != 30 {
		t.Errorf("%d documents are left in another slot, want 30", len(left))
	}
}
