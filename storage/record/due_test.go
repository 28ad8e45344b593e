package record

import (
	"bytes"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// Timer postings sort chronologically, and their times round-trip.
func TestDuePostingsSortByTime(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		at := rapid.Int64Range(0, 1<<60)
		a, b := at.Draw(t, "a"), at.Draw(t, "b")
		first, second := Due(time.UnixMicro(a)), Due(time.UnixMicro(b))
		if got := bytes.Compare(first.Value, second.Value); (got < 0) != (a < b) || (got == 0) != (a == b) {
			t.Errorf("%d and %d compare as %d", a, b, got)
		}
		if micros, ok := first.Due(); !ok || micros != a {
			t.Errorf("%d reads as %d, %v", a, micros, ok)
		}
	})
}

func TestOnlyADuePostingIsDue(t *testing.T) {
	for _, p := range []Posting{{}, {Field: 1, Value: DueValue(5)}, {Field: FieldDue, Value: []byte("5")}} {
		if _, ok := p.Due(); ok {
			t.Errorf("%+v is taken for a time", p)
		}
	}
	if micros, ok := Due(time.Time{}).Due(); !ok || micros != 0 {
		t.Errorf("the year 1 is %d, %v", micros, ok)
	}
}
