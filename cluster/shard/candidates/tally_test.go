package candidates

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// tallyRig stores people in two shards, and lists them by town in the order of their subjects.
type tallyRig struct {
	t       *testing.T
	shards  []*storage.Shard
	index   uint64
	tallies TallyCache
}

func newTallyRig(t *testing.T) *tallyRig {
	store, err := storage.Open("people", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	r := &tallyRig{t: t}
	for i := range record.Slot(2) {
		shard, err := store.Shard(storage.ShardID(i+1), i*record.Slots/2, (i+1)*record.Slots/2-1)
		if err != nil {
			t.Fatal(err)
		}
		r.shards = append(r.shards, shard)
	}
	return r
}

func townProfile() *index.Profile {
	parts := []index.Part{{Field: fieldTown}, {Field: fieldSubject}}
	return &index.Profile{Number: 1, Name: "test", Composites: []index.Composite{
		{Number: record.FieldPracticeQuality, Parts: parts, Covers: true},
	}}
}

func personKey(i int, table record.Table) record.Key {
	return record.Key{Subject: record.Subject(fmt.Sprintf("%05d", i)), Table: table}
}

// resident returns the write of a person, which deletes them if town is empty.
func resident(i int, town, name string) record.Write {
	w := record.Write{Key: personKey(i, record.Quality)}
	if town == "" {
		return w
	}
	document := index.Document{}.With(fieldName, name).With(fieldTown, town).With(fieldSubject, string(w.Key.Subject))
	w.Version, w.Document = 1, document
	for _, p := range townProfile().Postings(document) {
		w.Postings = append(w.Postings, record.Posting(p))
	}
	return w
}

// treated returns the write that gives a person's documents a treatment.
func treated(i int, treatment index.Treatment) record.Write {
	w := record.Write{Key: personKey(i, record.Demographics), Version: 1, Attributes: []byte{byte(treatment)}}
	if treatment != index.TreatAsUsual {
		value := fmt.Appendf(nil, "\x00%s\x00%d", string(w.Key.Subject), treatment)
		w.Postings = []record.Posting{{Field: record.FieldConcealed, Value: value}}
	}
	return w
}

// apply applies an entry to each shard, with the writes that belong to it.
func (r *tallyRig) apply(writes ...record.Write) {
	r.index++
	for _, shard := range r.shards {
		var commands []record.Command
		for _, w := range writes {
			if shard.Bounds().Owns(w.Key.Slot()) {
				mutation := record.Mutation{Subject: w.Key.Subject, Writes: []record.Write{w}}
				commands = append(commands, record.Command{Kind: record.KindMutation, Mutation: mutation})
			}
		}
		if _, err := shard.Apply(r.index, 1, commands); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *tallyRig) fill(people int) {
	var writes []record.Write
	for i := range people {
		writes = append(writes, resident(i, "leeds", fmt.Sprint("name", i%3)))
	}
	r.apply(writes...)
}

// tally returns the valid totals of a query at an index, and the number of postings and changes that it has read.
func (r *tallyRig) tally(q *index.Query, at uint64, cache *TallyCache) (index.Totals, int) {
	source := Source{Tallies: cache, Backfilled: func(int, string) (bool, error) { return true, nil }}
	for _, shard := range r.shards {
		view, err := shard.View(at)
		if err != nil {
			r.t.Fatal(err)
		}
		defer view.Close()
		source.Views = append(source.Views, view)
	}
	s := New(r.t.Context(), q, true, true)
	if err := s.Run(source); err != nil {
		r.t.Fatal(err)
	}
	totals := q.Tally.Totals(s.Matches())
	slices.Sort(totals.Apart)
	switch {
	case q.Tally.Most > 0:
		totals = index.Totals{Count: min(totals.Count, q.Tally.Most)}
	case q.Tally.Ordered:
		totals = index.Totals{First: totals.First}
	}
	return totals, s.passed
}

// leedsTallies returns a query of each kind about the people of Leeds.
func leedsTallies() []*index.Query {
	owners := &index.Owners{Field: record.FieldConcealed, Table: uint8(record.Demographics)}
	owners.Treat = func(attributes []byte) index.Treatment { return index.Treatment(attributes[0]) }
	query := func(name string, t index.Tally, item index.Field, wanted string) *index.Query {
		everyone := index.Criterion{Fields: []index.Field{fieldSubject}, Op: index.Range, Values: []string{"00000", "99999"}}
		q := &index.Query{Profile: townProfile(), Any: [][]index.Criterion{{equals(fieldTown, "leeds"), everyone}}}
		q.Check = func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(item), Score: 1}, wanted == "" || d.First(fieldName) == wanted
		}
		return q.Tallied(t, name, nil)
	}
	return []*index.Query{
		query("groups", index.Tally{Groups: true}, fieldName, ""),
		query("first", index.Tally{First: 5, Owners: owners}, fieldSubject, ""),
		query("common", index.Tally{First: 60, Ordered: true}, fieldSubject, "name1"),
		query("rare", index.Tally{First: 5, Ordered: true}, fieldSubject, "rare"),
		query("capped", index.Tally{Most: 700}, fieldSubject, ""),
	}
}

// A cached tally equals a new one, however its list changes, and in older views too.
func TestCachedTallyEqualsScan(t *testing.T) {
	t.Parallel()
	const people = 1000
	r, rng, drained := newTallyRig(t), rand.New(rand.NewPCG(1, 2)), 0
	r.fill(people)
	for step := range 150 {
		var writes []record.Write
		switch choice := rng.IntN(40); {
		case choice == 0: // more than the store keeps
			r.fill(people)
			r.fill(people)
			drained = 0
		case choice < 3:
			writes = append(writes, treated(drained+rng.IntN(20), index.Treatment(rng.IntN(3))))
		case choice < 16:
			for end := drained + rng.IntN(120); drained < end; drained++ {
				writes = append(writes, resident(drained, "york", "name0"))
			}
		default:
			for _, i := range rng.Perm(people)[:rng.IntN(12)] {
				town := []string{"leeds", "leeds", "leeds", "york", ""}[rng.IntN(5)]
				writes = append(writes, resident(i, town, []string{"name0", "name1", "rare"}[rng.IntN(3)]))
			}
		}
		r.apply(writes...)
		for _, q := range leedsTallies() {
			at := r.index - uint64(max(0, rng.IntN(8)-6))
			got, _ := r.tally(q, at, &r.tallies)
			if want, _ := r.tally(q, at, nil); !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d, %s:\n got %+v\nwant %+v", step, q.Name, got, want)
			}
		}
	}
}

// Once a list has been read, a request costs only as much as the changes since the last one.
func TestTallyReadsOnlyChanges(t *testing.T) {
	t.Parallel()
	r := newTallyRig(t)
	r.fill(2000)
	for _, q := range leedsTallies() {
		if q.Name == "common" || q.Name == "capped" {
			continue // their scans stop early
		}
		if _, read := r.tally(q, r.index, &r.tallies); read < 2000 {
			t.Fatalf("%s: the first request read only %d postings", q.Name, read)
		}
		for i := range 20 {
			r.apply(resident(i, "leeds", "rare"), resident(1000+i, "leeds", "name2"))
			r.apply(resident(i, "leeds", "name0"))
			if _, read := r.tally(q, r.index, &r.tallies); read != 6 {
				t.Fatalf("%s: read %d postings and changes after three writes", q.Name, read)
			}
		}
	}
}
