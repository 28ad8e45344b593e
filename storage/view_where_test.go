package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"vertebra/storage/record"
)

const listedField = record.FieldPostcodeAndBirth

// putListed writes a new document for a record with one posting in a list.
func putListed(s *Shard, subject int, list, rest byte) error {
	index := s.AppliedIndex() + 1
	w := record.Write{
		Key:     record.Key{Subject: record.Subject(fmt.Sprint("s", subject)), Table: record.Demographics},
		Version: index, Document: fmt.Append(nil, "document", index),
		Postings: []record.Posting{{Field: listedField, Value: []byte{list, 0, rest}}},
	}
	_, err := s.Apply(index, 1, []record.Command{{
		Kind: record.KindMutation, Mutation: record.Mutation{Subject: w.Key.Subject, Writes: []record.Write{w}},
	}})
	return err
}

// checkWhere compares PostingsWhere with a plain scan of a list, and reports whether the list was cached.
func checkWhere(t *testing.T, v *View, list byte) (cached bool) {
	t.Helper()
	low, high := []byte{list, 0}, []byte{list, 1}
	isOdd := func(value []byte) (bool, error) { return value[2]%2 == 1, nil }
	found := map[string]bool{}
	_, cached, _ = v.shard.store.sketches.find(runKey{v.shard, listedField, string(low)}, v)
	for p, err := range v.PostingsWhere(listedField, low, high, isOdd) {
		must(t, err)
		name := fmt.Sprint(p.Value, string(p.Key.Subject))
		if found[name] || p.Value[0] != list || p.Value[2]%2 == 0 {
			t.Fatalf("at %d: %s is repeated or unwanted", v.At(), name)
		}
		found[name] = true
	}
	for p, err := range v.VerifiedPostings(listedField, low, high) {
		must(t, err)
		if name := fmt.Sprint(p.Value, string(p.Key.Subject)); p.Document != nil && p.Value[2]%2 == 1 && !found[name] {
			t.Fatalf("at %d: %s is missed; cached = %v", v.At(), name, cached)
		}
	}
	return cached
}

// Views of any age and index register, fill and use lists between writes, collections and wipes.
func TestPostingsWhereEqualsAScan(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	r.store.sketches.minRun = 1
	rng, s, hits := rand.New(rand.NewPCG(1, 2)), r.shard, 0
	var views []*View
	defer func() {
		for _, v := range views {
			v.Close()
		}
	}()
	for range 8000 {
		var err error
		switch step, recent := rng.IntN(100), max(s.Floor(), s.AppliedIndex()-min(s.AppliedIndex(), rng.Uint64N(3))); {
		case step < 6:
			err = putListed(s, rng.IntN(6), byte(1+rng.IntN(2)), byte(rng.IntN(4)))
		case step < 8:
			_, err = s.Apply(s.AppliedIndex()+1, 1, []record.Command{{Kind: record.KindCollect, Floor: recent}})
		case step < 9:
			_, err = s.Apply(s.AppliedIndex()+1, 1, []record.Command{{Kind: record.KindWipe, Keep: []record.Table{record.Demographics}}})
		case step < 50 || len(views) == 0:
			v, err := s.View(recent)
			must(t, err)
			if views = append(views, v); len(views) > 3 {
				views[0].Close()
				views = views[1:]
			}
		case checkWhere(t, views[rng.IntN(len(views))], byte(1+rng.IntN(2))):
			hits++
		}
		must(t, err)
	}
	if hits < 200 {
		t.Errorf("only %d searches used the cache", hits)
	}
}

func TestACachedListIsWholeAndHasNoGarbage(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	for i := range 2 * minSketchedRun {
		must(t, putListed(r.shard, i, 1, 1))
	}
	withView := func(use func(*View)) {
		v, err := r.shard.View(r.shard.AppliedIndex())
		must(t, err)
		defer v.Close()
		use(v)
	}
	withView(func(v *View) { checkWhere(t, v, 1) })
	for _, failure := range []error{nil, errors.New("enough")} {
		withView(func(v *View) {
			for range v.PostingsWhere(listedField, []byte{1, 0}, []byte{1, 1}, func([]byte) (bool, error) { return true, failure }) {
				break
			}
		})
	}
	for _, want := range []bool{false, true} {
		withView(func(v *View) {
			if cached := checkWhere(t, v, 1); cached != want {
				t.Errorf("cached = %v, want %v", cached, want)
			}
		})
	}

	must(t, putListed(r.shard, 0, 2, 1))
	next := r.shard.AppliedIndex() + 1
	_, err := r.shard.Apply(next, 1, []record.Command{{Kind: record.KindCollect, Floor: next}})
	must(t, err)
	withView(func(v *View) {
		count := 0
		for range v.PostingsWhere(listedField, []byte{1, 0}, []byte{1, 1}, func([]byte) (bool, error) { return true, nil }) {
			count++
		}
		if count != 2*minSketchedRun-1 {
			t.Errorf("the list has %d postings after one was collected", count)
		}
	})
}
