package engine

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// Each segment here is too large for bleve to merge.
func TestRewriteDropsTheTermsOfDeletedDocuments(t *testing.T) {
	for _, segments := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			const each = 30
			e := open(t, Options{MaxSegmentDocuments: each})
			var deletions []entry
			for s := range segments {
				var batch []entry
				for i := range each {
					document := named("kept", "1980-01-01")
					batch = append(batch, entry{Index: 1, ID: fmt.Sprint(s, "-", i), Profile: 1, Document: document})
				}
				batch[0].Document = named("quincey", "1984-03-02")
				deletions = append(deletions, entry{Index: 2, ID: batch[0].ID, Profile: 1})
				feed(t, e, batch...)
				flush(t, e)
			}
			feed(t, e, deletions...)
			flush(t, e)
			synctest.Wait()
			if got := segmentsWithTerm(t, e, "quincey"); got != segments {
				t.Fatalf("before the rewrite, %d of %d segments have the name", got, segments)
			}

			if err := e.Rewrite(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := segmentsWithTerm(t, e, "quincey"); got != 0 {
				t.Errorf("%d of %d segments still have the name", got, segments)
			}
			want := segments * (each - 1)
			if got := len(found(t, e, []uint16{0}, is(family, "kept"))); got != want || e.Metrics().Documents != uint64(want) {
				t.Errorf("found %d of %d documents, want %d", got, e.Metrics().Documents, want)
			}
			if plans := e.scorch().StatsMap()["TotFileMergePlanOk"].(uint64); plans < uint64(segments) {
				t.Errorf("%d plans rewrote %d segments, which should go one at a time", plans, segments)
			}
		})
	}
}

func segmentsWithTerm(t *testing.T, e *Engine, text string) (count int) {
	r, err := e.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for _, segment := range r.reader.Segments() {
		dictionary, err := segment.Segment().Dictionary(termField)
		if err != nil {
			t.Fatal(err)
		}
		terms := dictionary.AutomatonIterator(nil, nil, nil)
		for entry, _ := terms.Next(); entry != nil; entry, _ = terms.Next() {
			if strings.Contains(entry.Term, text) {
				count++
				break
			}
		}
	}
	return count
}
