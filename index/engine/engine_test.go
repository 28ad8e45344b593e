package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	bleve "github.com/blevesearch/bleve_index_api"

	"vertebra/index"
)

// The fields of the test documents, which describe a simplified patient.
const (
	family index.Field = iota + 1
	given
	past
	sound
	birth
	postcode
	notes
)

// person is a profile with every kind of term.
func person() *index.Profile {
	return &index.Profile{
		Number: 1, Name: "person",
		Composites: []index.Composite{
			{Number: 1, Parts: []index.Part{{Field: family}, {Field: birth}}},
			{Number: 2, Parts: []index.Part{{Field: past}, {Field: birth}}},
			{Number: 3, Parts: []index.Part{{Field: family, PrefixLen: 2}, {Field: birth}}},
			{Number: 4, Parts: []index.Part{{Field: sound}, {Field: birth}}},
			{Number: 5, Parts: []index.Part{{Field: postcode}}},
			{Number: 6, Parts: []index.Part{{Field: given}, {Field: past}, {Field: birth}}},
			{Number: 7, Parts: []index.Part{{Field: birth}}, Since: 2},
		},
		Terms: []index.TermSpec{
			{Field: family, Kind: index.TermExact}, {Field: family, Kind: index.TermPrefix}, {Field: given, Kind: index.TermExact}, {Field: given, Kind: index.TermPrefix},
			{Field: past, Kind: index.TermExact, PrefixLen: 2}, {Field: sound, Kind: index.TermExact}, {Field: birth, Kind: index.TermDate}, {Field: postcode, Kind: index.TermPrefix},
			{Field: notes, Kind: index.TermWords}, {Field: given, Kind: index.TermWords}, {Field: past, Kind: index.TermWords, As: given},
		},
	}
}

func is(f index.Field, values ...string) index.Criterion {
	return index.Criterion{Fields: []index.Field{f}, Op: index.Equal, Values: values}
}

// open opens an engine in options.Dir or a temporary directory, and closes it when the test ends.
func open(t testing.TB, options Options) *Engine {
	t.Helper()
	if options.Dir == "" {
		options.Dir = t.TempDir()
	}
	if options.Profiles == nil {
		options.Profiles = []*index.Profile{person()}
	}
	e, err := Open(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return e
}

// entry is an update or wipe with its log position. Each test shard owns the single slot with the same number.
type entry struct {
	Shard    uint16
	Index    uint64
	ID       string
	Profile  uint8
	Document index.Document
	Wipe     bool
}

type failing interface{ Fatal(...any) }

func feed(t failing, e *Engine, entries ...entry) {
	for len(entries) > 0 {
		var updates []Update
		var err error
		last := entries[0]
		for ; len(entries) > 0 && !entries[0].Wipe && entries[0].Shard == last.Shard; entries = entries[1:] {
			last = entries[0]
			updates = append(updates, Update{Slot: last.Shard, ID: last.ID, Profile: last.Profile, Document: last.Document})
		}
		if last.Wipe {
			entries, err = entries[1:], e.Wipe(last.Shard, last.Shard, Position{last.Shard, last.Index})
		} else {
			err = e.Append(updates, Position{last.Shard, last.Index})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// candidates runs a complete search over the given slots.
func candidates(ctx context.Context, e *Engine, q *index.Query, slots []uint16, yield func(slot uint16, id string) bool) error {
	r, err := e.Begin()
	if err != nil {
		return err
	}
	defer r.Close()
	return r.Candidates(ctx, q, func(c Candidate) bool { return !slices.Contains(slots, c.Slot) || yield(c.Slot, c.ID) })
}

func flush(t testing.TB, e *Engine) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := e.Flush(ctx); err != nil {
		t.Fatal(err)
	}
}

// found lists the candidates as shard/id, sorted.
func found(t testing.TB, e *Engine, shards []uint16, all ...index.Criterion) []string {
	t.Helper()
	ids := []string{}
	q := &index.Query{Profile: e.profiles[1], Any: [][]index.Criterion{all}}
	err := candidates(t.Context(), e, q, shards, func(shard uint16, id string) bool {
		ids = append(ids, fmt.Sprintf("%d/%s", shard, id))
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(ids)
	return ids
}

func wantFound(t testing.TB, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}

func named(name, date string) index.Document {
	return index.Document(nil).With(family, name).With(birth, date)
}

func TestFoundFromTheQueueAndFromBleve(t *testing.T) {
	e := open(t, Options{BatchInterval: time.Hour})
	feed(t, e, entry{Shard: 1, Index: 7, ID: "a", Profile: 1, Document: named("smith", "19700314")})
	wantFound(t, found(t, e, []uint16{1}, is(family, "smith")), "1/a")
	flush(t, e)
	if lag := e.Lag(); lag.Queued != 0 {
		t.Errorf("lag %+v after a flush", lag)
	}
	wantFound(t, found(t, e, []uint16{1}, is(family, "smith"), is(birth, "19700314")), "1/a")
	wantFound(t, found(t, e, []uint16{1}, is(family, "smith"), is(birth, "19700315")))
	wantFound(t, found(t, e, []uint16{2}, is(family, "smith")))
	feed(t, e, entry{Shard: 1, Index: 8, ID: "a", Profile: 1, Document: named("jones", "19700314")})
	wantFound(t, found(t, e, []uint16{1}, is(family, "jones")), "1/a")
	flush(t, e)
	wantFound(t, found(t, e, []uint16{1}, is(family, "smith")))
	feed(t, e, entry{Shard: 1, Index: 9, ID: "a", Profile: 1})
	flush(t, e)
	wantFound(t, found(t, e, []uint16{1}, is(family, "jones")))
	if got := e.Indexed(1); got != 9 {
		t.Errorf("indexed %d, want 9", got)
	}
}

// A candidate is certain only while bleve has its last state, and one whose states were skipped is always a candidate.
func TestCertainCandidates(t *testing.T) {
	e := open(t, Options{BatchInterval: time.Hour})
	certain := func(want map[string]bool) {
		t.Helper()
		r, err := e.Begin()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		got := map[string]bool{}
		err = r.Candidates(t.Context(), &index.Query{Profile: person(), Any: [][]index.Criterion{{is(family, "smith")}}, Certain: true}, func(c Candidate) bool {
			got[c.ID] = c.Certain
			return true
		})
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	}
	for _, id := range []string{"stays", "changes", "goes"} {
		feed(t, e, entry{Shard: 1, Index: 1, ID: id, Profile: 1, Document: named("smith", "19700314")})
	}
	flush(t, e)
	feed(t, e,
		entry{Shard: 1, Index: 2, ID: "changes", Profile: 1, Document: named("jones", "19700314")},
		entry{Shard: 1, Index: 3, ID: "goes", Profile: 1},
		entry{Shard: 1, Index: 4, ID: "comes", Profile: 1, Document: named("smith", "19700314")})
	if err := e.Append([]Update{{Slot: 1, ID: "skips", Profile: 1, Document: named("jones", "19700314"), SkipsStates: true}}, Position{1, 5}); err != nil {
		t.Fatal(err)
	}
	certain(map[string]bool{"stays": true, "changes": false, "goes": false, "comes": false, "skips": false})
	flush(t, e)
	certain(map[string]bool{"stays": true, "comes": true})
}

// An index keeps its name across restarts, and one in an older format is rejected.
func TestNameAndFormat(t *testing.T) {
	options := Options{Dir: t.TempDir()}
	e := open(t, options)
	flush(t, e)
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	again := open(t, options)
	if other := open(t, Options{}); again.Name() != e.Name() || other.Name() == e.Name() {
		t.Errorf("%q is %q when it is opened again, and another is %q", e.Name(), again.Name(), other.Name())
	}
	earlier := bleve.NewBatch()
	earlier.SetInternal([]byte{'p', 0, 1}, make([]byte, 8))
	if err := again.bleve.Batch(earlier); err != nil {
		t.Fatal(err)
	}
	flush(t, again)
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(options); !errors.Is(err, index.ErrOutdated) {
		t.Errorf("an earlier format: %v", err)
	}
}

// The engine indexes the first update of the batch, and searches match the second update while it is queued.
func TestSameTermsBehindAQueuedUpdate(t *testing.T) {
	const unindexed = notes + 1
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
