package storage

import (
	"fmt"
	"slices"
	"testing"

	"vertebra/storage/record"
)

func inList(list string) []record.Posting {
	return []record.Posting{{Field: record.FieldPracticeQuality, Value: []byte(list + "\x00s")}}
}

func (r *labelRig) watch(lists []record.Posting) (ListMark, bool) {
	v, err := r.shard.View(r.index)
	must(r.t, err)
	defer v.Close()
	return v.WatchLists(lists)
}

// changes describes the changes to list A between a mark and an index.
func (r *labelRig) changes(from ListMark, at uint64) (described []string, known bool) {
	v, err := r.shard.View(at)
	must(r.t, err)
	defer v.Close()
	changes, known := v.ListChanges(inList("A"), from)
	for _, c := range changes {
		described = append(described, fmt.Sprint(string(c.Subject), " ", c.Left))
	}
	return described, known
}

func TestListChanges(t *testing.T) {
	t.Parallel()
	r := newLabelRig(t)
	key, other := record.Key{Subject: "s", Table: record.Quality}, record.Key{Subject: "o", Table: record.Quality}
	r.write(other, inList("B")...)
	for i, c := range []struct {
		key      record.Key
		postings []record.Posting
		want     []string
	}{
		{key, inList("A"), []string{"s false"}},
		{other, inList("C"), nil},
		{key, slices.Repeat(inList("A"), 2), []string{"s true", "s false"}},
		{key, inList("B"), []string{"s true"}},
		{key, nil, nil},
		{key, inList("A"), []string{"s false"}},
		{key, nil, []string{"s true"}},
	} {
		before, _ := r.watch(inList("A"))
		r.write(c.key, c.postings...)
		if got, known := r.changes(before, r.index); !known || !slices.Equal(got, c.want) {
			t.Errorf("write %d: got %v, known %v", i, got, known)
		}
		if got, known := r.changes(before, r.index-1); !known || got != nil {
			t.Errorf("write %d: an earlier view has %v, known %v", i, got, known)
		}
		after, _ := r.watch(inList("A"))
		if _, known := r.changes(after, r.index-1); known != (c.want == nil) {
			t.Errorf("write %d: known %v in a view before the mark", i, known)
		}
	}
	if _, ok := r.watch([]record.Posting{{Field: record.FieldLabels}}); ok {
		t.Error("a field without changes can be watched")
	}
}

// Changes are unknown if they precede the watch, have been displaced, or may have been made without writes.
func TestUnknownListChanges(t *testing.T) {
	t.Parallel()
	key := record.Key{Subject: "s", Table: record.Quality}
	for name, c := range map[string]struct {
		watched string
		then    func(r *labelRig)
	}{
		"unwatched": {"B", func(r *labelRig) { r.write(key, inList("A")...) }},
		"displaced": {"A", func(r *labelRig) {
			for range maxListChanges {
				r.write(key, inList("A")...)
			}
		}},
		"wiped": {"A", func(r *labelRig) {
			r.index++
			_, err := r.shard.Apply(r.index, 1, []record.Command{{Kind: record.KindWipe}})
			must(t, err)
		}},
	} {
		r := newLabelRig(t)
		r.write(key, inList("A")...)
		mark, _ := r.watch(inList(c.watched))
		c.then(r)
		if got, known := r.changes(mark, r.index); known {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
