package stamps

import (
	"math"
	"reflect"
	"testing"
)

func TestABriefNoteIsSmallAfterManyRuns(t *testing.T) {
	var l Ledger
	for range 2 * MaxRuns {
		l.Advance(map[string]string{"peer": ""}, math.MaxUint64)
		l.Advance(nil, 0)
	}
	whole := l.NoteFor("peer")
	encoded := whole.AppendBrief(nil)
	brief, err := ParseBrief(encoded)
	if err != nil || len(encoded) > 40 {
		t.Fatalf("%d bytes, %v", len(encoded), err)
	}
	for _, shown := range whole.Shown.Runs {
		if brief.Shown.Lacks(shown) {
			t.Errorf("%+v denies %+v", brief, shown)
		}
	}
	if last := whole.Shown.last(); !brief.Shown.Lacks(Stamp{last.Run, last.ID, last.Count + 1}) {
		t.Errorf("%+v has a stamp that was never shown", brief)
	}
}

func FuzzParseBrief(f *testing.F) {
	f.Add(Note{Shown: History{Runs: []Stamp{{1, 2, 3}, {4, 5, 6}}}, Held: Stamp{7, 8, 9}}.AppendBrief(nil))
	f.Add([]byte{0x80})
	f.Fuzz(func(t *testing.T, b []byte) {
		note, err := ParseBrief(b)
		if err != nil {
			return
		}
		if again, err := ParseBrief(note.AppendBrief(nil)); err != nil || !reflect.DeepEqual(again, note) {
			t.Errorf("%+v became %+v, %v", note, again, err)
		}
	})
}
