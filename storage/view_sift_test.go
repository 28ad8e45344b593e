package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"testing"

	"vertebra/storage/record"
)

// siftedField is the covering field of the tests, and siftClasses the number of different sketches.
const siftedField, siftClasses = 1, 3

func classOf(document []byte) Sketch {
	return Sketch{uint64(crc32.ChecksumIEEE(document) % siftClasses)}
}

// classSummariser uses the whole document as its excerpt, except that some have none and some have too long a one.
var classSummariser = Summariser{Sketch: classOf, AppendExcerpt: func(b, document []byte) []byte {
	copies := [...]int{0, 1, 1, 1, 256}[crc32.ChecksumIEEE(document)%5]
	return append(b, bytes.Repeat(document, copies)...)
}}

// siftCounts records the work of a call of Sift.
type siftCounts struct{ postings, cached, yielded int }

func siftClass(t failer, v *View, value byte, class uint64) (keys map[record.Key]bool, counts siftCounts) {
	t.Helper()
	keys = map[record.Key]bool{}
	sieve := Sieve{Summariser: classSummariser, MayMatch: func(s *Sketch) bool { return s[0] == class }, Progress: func(postings, cached int) error {
		counts.postings, counts.cached = counts.postings+postings, counts.cached+cached
		return nil
	}}
	sieve.Prefilter = func(document []byte) bool { return classOf(document)[0] == class }
	sieve.MayMatchExcerpt = sieve.Prefilter
	for p, err := range v.Sift(siftedField, []byte{value}, sieve) {
		visible, failed := v.Document(p.Key)
		if err := errors.Join(err, failed); err != nil || p.Document != nil && !bytes.Equal(p.Document, visible) {
			t.Fatal(fmt.Sprintf("at %d: Sift yields the document %q, %v; want %q", v.At(), p.Document, err, visible))
		}
		keys[p.Key] = true
		counts.yielded++
	}
	return keys, counts
}

// checkSift compares Sift with a plain scan of the postings.
func checkSift(t failer, v *View, value byte, class uint64) siftCounts {
	t.Helper()
	found, counts := siftClass(t, v, value, class)
	for p, err := range v.Postings(siftedField, []byte{value}, []byte{value + 1}) {
		document, postings, _, failed := v.SearchRecord(p.Key)
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		if covers(postings, record.Posting{Field: siftedField, Value: []byte{value}}) && classOf(document)[0] == class && !found[p.Key] {
			t.Fatal(fmt.Sprintf("at %d: Sift misses %q after %+v", v.At(), document, counts))
		}
	}
	return counts
}

func checkNewestSift(t *testing.T, s *Shard, value byte) siftCounts {
	t.Helper()
	v, err := s.View(s.AppliedIndex())
	must(t, err)
	defer v.Close()
	return checkSift(t, v, value, v.At()%siftClasses)
}

// checkSiftOfStore sifts each shard often enough to register, fill and use a run. The tests of splits and merges call it.
func checkSiftOfStore(t *testing.T, store *Store) {
	t.Helper()
	shards, err := store.OpenAllShards()
	must(t, err)
	for _, s := range shards {
		for range 3 {
			checkNewestSift(t, s, 0)
		}
	}
}

// putSifted writes a new document for a record with a covering posting, or deletes the record if there is no value.
func putSifted(s *Shard, subject int, value ...byte) error {
	index := s.AppliedIndex() + 1
	w := record.Write{Key: record.Key{Subject: record.Subject(fmt.Sprint("s", subject)), Table: record.Demographics}}
	if len(value) > 0 {
		w.Version, w.Document = index, fmt.Append(nil, "document", index)
		w.Postings = []record.Posting{{Field: siftedField, Value: value, Covers: true}}
	}
	_, err := s.Apply(index, 1, []record.Command{{
		Kind: record.KindMutation, Mutation: record.Mutation{Subject: w.Key.Subject, Writes: []record.Write{w}},
	}})
	return err
}

// Views of any age and index register, fill and use runs between writes, collections, wipes and evictions.
func TestSiftEqualsAScan(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	r.store.sketches.minRun = 1
	rng, s, hits := rand.New(rand.NewPCG(1, 1)), r.shard, 0
	var views []*View
	defer func() {
		for _, v := range views {
			v.Close()
		}
	}()
	for range 8000 {
		var err error
		switch step, recent := rng.IntN(100), max(s.Floor(), s.AppliedIndex()-min(s.AppliedIndex(), rng.Uint64N(5))); {
		case step < 20:
			err = putSifted(s, rng.IntN(6), byte(rng.IntN(2)))
		case step < 23:
			err = putSifted(s, rng.IntN(6))
		case step < 27:
			_, err = s.Apply(s.AppliedIndex()+1, 1, []record.Command{{Kind: record.KindCollect, Floor: recent}})
		case step < 28:
			_, err = s.Apply(s.AppliedIndex()+1, 1, []record.Command{{Kind: record.KindWipe, Keep: []record.Table{record.Demographics}[:rng.IntN(2)]}})
		case step < 30:
			r.store.sketches.forget(s.id)
		case step < 55 || len(views) == 0:
			v, err := s.View(recent)
			must(t, err)
			if views = append(views, v); len(views) > 3 {
				views[0].Close()
				views = views[1:]
			}
		default:
			hits += min(1, checkSift(t, views[rng.IntN(len(views))], byte(rng.IntN(2)), rng.Uint64N(siftClasses)).cached)
		}
		must(t, err)
	}
	if hits < 200 {
		t.Errorf("only %d searches used the cache", hits)
	}
}

func TestSiftBesideApply(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for i := range 3000 {
			if err := putSifted(r.shard, i%20, 0); err != nil {
				t.Error(err)
			}
		}
	})
	for range 500 {
		checkNewestSift(t, r.shard, 0)
	}
}

func TestSiftReadsNoPostingsOfACachedRun(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	const records = 300
	for i := range records {
		must(t, putSifted(r.shard, i, 0))
	}
	for i, want := range []siftCounts{{postings: records}, {postings: records + 1}, {cached: records + 3}, {cached: records + 4}} {
		if got := checkNewestSift(t, r.shard, 0); got.postings != want.postings || got.cached != want.cached || got.yielded > records/2 {
			t.Errorf("search %d: %+v, want %+v", i, got, want)
		}
		must(t, putSifted(r.shard, records+i, 0))
	}
	if got := r.store.Metrics().Sketches; got != (CacheMetrics{Hits: 2, Misses: 2}) {
		t.Errorf("the look-ups are %+v", got)
	}
	for range 3 * records {
		must(t, putSifted(r.shard, 0, 0))
	}
	if got := checkNewestSift(t, r.shard, 0); got.cached > 2*records {
		t.Errorf("outdated rows accumulate: %+v", got)
	}
}

func TestSiftAfterAnImport(t *testing.T) {
	ahead, behind := openReplica(t, NewCrashableMemFS()), openReplica(t, NewCrashableMemFS())
	defer ahead.close(t)
	defer behind.close(t)
	for i := range 60 {
		must(t, putSifted(ahead.shard, i, 0))
		if i < 30 {
			must(t, putSifted(behind.shard, i, 0))
		}
	}
	checkSiftOfStore(t, behind.store)
	snapshot := snapshotOf(t, ahead.shard)
	defer snapshot.Close()
	transfer(t, snapshot, behind.store)
	checkSiftOfStore(t, behind.store)
}

func TestSketchCacheIsBounded(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	cache := r.store.sketches
	cache.maxBytes = 8 << 10
	for value, records := range []int{30, 30, 30, 30, 30, 30, 30, 30, 200} {
		for i := range records {
			must(t, putSifted(r.shard, 1000*value+i, byte(value)))
		}
		var last siftCounts
		for range 3 {
			last = checkNewestSift(t, r.shard, byte(value))
		}
		if fits := records == 30; (last.cached > 0) != fits || checkNewestSift(t, r.shard, 0).cached == 0 {
			t.Errorf("a run of %d records: %+v, or it displaced a run in use", records, last)
		}
		used := 0
		for _, run := range cache.runs {
			used += runOverhead + run.rows.size()
		}
		if used != cache.bytes || used > cache.maxBytes {
			t.Errorf("%d bytes are used and %d counted, want at most %d", used, cache.bytes, cache.maxBytes)
		}
	}
}

func TestPreloadSketches(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	runs := []int{30, 2, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30}
	r.store.sketches.maxBytes, r.store.sketches.minRun = 20<<10, minSketchedRun
	for value, records := range runs {
		for i := range records {
			must(t, putSifted(r.shard, 1000*value+i, byte(value)))
		}
	}
	writes := 0
	open := func() (*View, error) { // a write to the first run arrives before every view
		writes++
		must(t, putSifted(r.shard, 100+writes, 0))
		return r.shard.View(r.shard.AppliedIndex())
	}
	for from := []byte{}; from != nil; {
		var err error
		from, err = PreloadSketches(open, siftedField, from, classSummariser)
		must(t, err)
	}
	for _, want := range []struct {
		value  byte
		cached bool
	}{{0, true}, {1, false}, {2, true}, {3, true}, {byte(len(runs) - 1), false}} {
		if got := checkNewestSift(t, r.shard, want.value); (got.cached > 0) != want.cached {
			t.Errorf("run %d: %+v, want cached to be %t", want.value, got, want.cached)
		}
	}
}

func TestSiftTestsExcerpts(t *testing.T) {
	var rows sketchRows
	whole := Summariser{Sketch: classOf, AppendExcerpt: func(b, document []byte) []byte { return append(b, document...) }}
	for _, length := range []int{0, 1, 2, 255, 256} {
		rows.add(whole, make([]byte, length), appendPostingOwner(nil, record.Key{Rest: fmt.Sprint(length)}))
	}
	var got []string
	s := sifter{yield: func(p Posting, _ error) bool { got = append(got, p.Key.Rest); return true }, Sieve: Sieve{
		MayMatch:        func(*Sketch) bool { return true },
		MayMatchExcerpt: func(excerpt []byte) bool { return len(excerpt) == 2 },
		Progress:        func(int, int) error { return nil },
	}}
	must(t, s.testCached(rows))
	if fmt.Sprint(got) != "[0 2 256]" {
		t.Errorf("the candidates have the lengths %v, want the match and those without an excerpt", got)
	}
}
