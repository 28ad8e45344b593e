package audit

import (
	"reflect"
	"testing"

	"vertebra/storage/record"
)

// An entry without a number keeps the encoding that 0.10 reads.
func TestAnEntryKeepsItsChange(t *testing.T) {
	for change, version := range map[uint64]byte{0: 1, 1: 2, 1<<63 + 5: 2} {
		want := Entry{User: "u", Changes: true, Change: change, Subjects: []record.Subject{"9000000009"}}
		line := Line{entry: appendEntry(nil, &want, want.Subjects)}
		got, err := decodeEntry(line.entry)
		if err != nil || !reflect.DeepEqual(got, want) || line.entry[0] != version {
			t.Errorf("%+v reads back from version %d as %+v, %v", want, line.entry[0], got, err)
		}
		if subjects := line.AppendSubjects(nil); !reflect.DeepEqual(subjects, want.Subjects) {
			t.Errorf("change %d: the line's subjects are %q", change, subjects)
		}
		if _, err := decodeEntry(line.entry[:len(line.entry)-1]); err == nil {
			t.Errorf("change %d: a truncated entry is accepted", change)
		}
	}
}
