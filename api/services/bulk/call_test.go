package bulk

import (
	"testing"
	"time"

	"vertebra/storage/record"
)

func TestEarlierInvitationsPreventAnother(t *testing.T) {
	current := round{Code: "breast", Name: "b", Interval: [3]int{3, 0, 0}}
	for _, c := range []struct {
		code, name, sent string
		want             bool
	}{
		{"breast", "b", "2010-01-01", true},
		{"breast", "a", "2023-01-02", true},
		{"breast", "a", "2023-01-01", false},
		{"bowel", "b", "2025-12-31", false},
	} {
		_, rest := (&round{Code: c.code, Name: c.name}).keyParts()
		rec := record.Record{Key: record.Key{Rest: rest}, Body: []byte(`{"sent":"` + c.sent + `T00:00:00Z"}`)}
		if got := current.prevents(rec, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
