package candidates

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// The records of a merged patient match under the same NHS number, which must survive the reuse of the posting's
// buffer.
func TestDuplicateMatchSurvivesBufferReuse(t *testing.T) {
	const name, number index.Field = 1, 2
	q := &index.Query{
		Profile: &index.Profile{Number: 1, Name: "test"},
		Any:     [][]index.Criterion{{{Fields: []index.Field{name}, Op: index.Equal, Values: []string{"smith"}}}},
		Limit:   50,
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(number), Score: 1}, true
		},
	}
	s := New(t.Context(), q, true, false)
	var memory index.Document
	for _, subject := range []record.Subject{"retained", "merged"} {
		memory = memory[:0].With(number, "retained").With(name, "smith")
		if err := s.consider(nil, record.Key{Subject: subject}, memory); err != nil {
			t.Fatal(err)
		}
	}
	clear(memory)
	if found := slices.Collect(maps.Keys(s.scores)); !slices.Equal(found, []string{"retained"}) {
		t.Errorf("found %q", found)
	}
}

const fieldName, fieldTown, fieldSubject index.Field = 1, 2, 3

func testProfile() *index.Profile {
	return &index.Profile{Number: 1, Name: "test", Composites: []index.Composite{
		{Number: 1, Parts: []index.Part{{Field: fieldName}}, Covers: true},
		{Number: 2, Parts: []index.Part{{Field: fieldTown}}, Selective: true},
	}}
}

// storePeople returns a view of a store in memory with one document for each pair of a name and a town.
func storePeople(t *testing.T, people [][2]string) Source {
	store, err := storage.Open("people", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	state, err := store.Shard(1, 0, record.Slots-1)
	if err != nil {
		t.Fatal(err)
	}
	entry := storage.Entry{Index: 1, Term: 1}
	for i, p := range people {
		subject := record.Subject(fmt.Sprint(i))
		document := index.Document{}.With(fieldName, p[0]).With(fieldTown, p[1]).With(fieldSubject, string(subject))
		w := record.Write{Key: record.Key{Subject: subject, Table: record.Demographics}, Version: 1, Document: document}
		w.Postings = []record.Posting{{Field: 1, Value: []byte(p[0]), Covers: true}, {Field: 2, Value: []byte(p[1])}}
		mutation := record.Mutation{Subject: subject, Writes: []record.Write{w}}
		entry.Commands = append(entry.Commands, record.Command{Kind: record.KindMutation, Mutation: mutation})
	}
	if _, err := state.ApplyBatch([]storage.Entry{entry}); err != nil {
		t.Fatal(err)
	}
	view, err := state.View(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(view.Close)
	return Source{Views: []*storage.View{view}}
}

func queryFor(criteria ...index.Criterion) *index.Query {
	check := func(d index.Document) (index.Match, bool) {
		return index.Match{Subject: d.First(fieldSubject), Score: 1}, true
	}
	return &index.Query{Profile: testProfile(), Any: [][]index.Criterion{criteria}, Limit: 50, Check: check}
}

func equals(field index.Field, value string) index.Criterion {
	return index.Criterion{Fields: []index.Field{field}, Op: index.Equal, Values: []string{value}}
}

func TestStrategies(t *testing.T) {
	people := slices.Repeat([][2]string{{"smith", "leeds"}}, WideFrom+100)
	people = append(people, [2]string{"smith", "york"}, [2]string{"jones", "leeds"})
	source := storePeople(t, people)
	for _, c := range []struct {
		name, town        string
		matches, attempts int
	}{
		{"jones", "leeds", 1, 2}, // the town is wide, so the name's postings are scanned instead
		{"jones", "york", 0, 1},
		{"smith", "york", 1, 1},
		{"smith", "leeds", 51, 1}, // the search stops after the limit
	} {
		s := New(t.Context(), queryFor(equals(fieldName, c.name), equals(fieldTown, c.town)), true, true)
		attempts, err := 1, s.Run(source)
		for ; errors.Is(err, ErrWide); attempts++ {
			s = s.Next()
			err = s.Run(source)
		}
		if found := len(s.Matches()); err != nil || found != c.matches || attempts != c.attempts || s.Full() != (found > 50) {
			t.Errorf("%s in %s: %d matches in %d attempts, %v; want %d in %d", c.name, c.town, found, attempts, err, c.matches, c.attempts)
		}
	}
}

func TestTheIndexIsNeededOnlyWithoutPostings(t *testing.T) {
	near := index.Criterion{Fields: []index.Field{fieldName}, Op: index.Near, Values: []string{"smyth"}, Edits: 1}
	if !New(t.Context(), queryFor(near), true, true).NeedsIndex() {
		t.Error("a misspelt name has no postings")
	}
	if New(t.Context(), queryFor(near, equals(fieldTown, "york")), true, true).NeedsIndex() {
		t.Error("a town has postings")
	}
}

// Postings that are rejected by their key alone still count towards the limit, and do not outlast the caller.
func TestScansAreBounded(t *testing.T) {
	var people [][2]string
	for i := range 320 {
		people = append(people, [2]string{fmt.Sprint("smith", i), "leeds"})
	}
	source := storePeople(t, people)
	q := queryFor(index.Criterion{Fields: []index.Field{fieldName}, Op: index.Wildcard, Values: []string{"sm*q"}})
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := New(cancelled, q, true, false).Run(source); !errors.Is(err, context.Canceled) {
		t.Errorf("after the caller has gone: %v", err)
	}
	long := New(t.Context(), q, true, false)
	long.passed = postingLimit - 300
	if err := long.Run(source); !errors.Is(err, base.ErrTooBroad) {
		t.Errorf("beyond the limit: %v", err)
	}
}
