package candidates

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"vertebra/storage"
	"vertebra/storage/record"
)

func TestPostedIsTheIntersection(t *testing.T) {
	store, err := storage.Open("posted", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	state, err := store.Shard(1, 0, record.Slots-1)
	if err != nil {
		t.Fatal(err)
	}
	// Field n has one subject in n, and field 1 all; the last has none.
	const fields, people = 12, 200
	rng, entry := rand.New(rand.NewPCG(1, 2)), storage.Entry{Index: 1, Term: 1}
	var all []record.Subject
	has := map[uint16][]record.Subject{}
	for i := range people {
		w := record.Write{Key: record.Key{Subject: record.Subject(fmt.Sprint(1000 + i)), Table: record.Demographics}, Version: 1}
		for field := uint16(1); field < fields; field++ {
			if rng.IntN(int(field)) == 0 {
				w.Postings, has[field] = append(w.Postings, record.Posting{Field: field, Value: []byte(w.Key.Subject)}), append(has[field], w.Key.Subject)
			}
		}
		all = append(all, w.Key.Subject)
		entry.Commands = append(entry.Commands, record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: w.Key.Subject, Writes: []record.Write{w}}})
	}
	if _, err := state.ApplyBatch([]storage.Entry{entry}); err != nil {
		t.Fatal(err)
	}
	view, err := state.View(1)
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for field := uint16(1); field <= fields; field++ {
		for oneIn := 1; oneIn < people; oneIn *= 2 {
			asked := slices.DeleteFunc(slices.Clone(all), func(record.Subject) bool { return rng.IntN(oneIn) != 0 })
			want := slices.DeleteFunc(slices.Clone(asked), func(s record.Subject) bool { return !slices.Contains(has[field], s) })
			if got, err := posted(view, field, asked); err != nil || !slices.Equal(got, want) {
				t.Fatalf("field %d, one in %d: %d subjects, want %d: %v", field, oneIn, len(got), len(want), err)
			}
		}
	}
}
