package shard

import (
	"maps"
	"slices"
	"testing"
	"vertebra/index"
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
	s := NewSearch(t.Context(), q, true, false)
	var memory index.Document
	for _, subject := range []record.Subject{"retained", "merged"} {
		memory = memory[:0].With(number, "retained").With(name, "smith")
		if err := s.Consider(nil, record.Key{Subject: subject}, memory); err != nil {
			t.Fatal(err)
		}
	}
	clear(memory)
	if found := slices.Collect(maps.Keys(s.Matches)); !slices.Equal(found, []string{"retained"}) {
		t.Errorf("found %q", found)
	}
}
