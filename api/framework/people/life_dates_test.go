package people_test

import (
	"testing"
	"time"

	"vertebra/api/framework/people"
)

func TestCheckLifeDates(t *testing.T) {
	const ok, malformed, future = people.DatePossible, people.DateMalformed, people.DateInFuture
	now := time.Date(2024, 6, 30, 23, 30, 0, 0, time.UTC) // already 1 July in Britain
	for _, c := range []struct {
		birth, death         string
		wantBirth, wantDeath people.DateFault
	}{
		{"", "", ok, ok},
		{"2024-07-01", "2024-07-01", ok, ok},
		{"2024-07-02", "", future, ok},
		{"1980-01-01", "9999-12-31", ok, future},
		{"", "2024-06-30T23:30:01Z", ok, future},
		{"", "2024-07-01T00:30:00", ok, ok},
		{"2024", "2024-07", ok, ok},
		{"1980-05-05", "1980", ok, ok},
		{"1980-05-05", "1980-04", ok, people.DateBeforeBirth},
		{"1980-05-05", "1980-05-04T23:30:00Z", ok, ok},
		{"1980-05-05", "1980-05-04T22:30:00Z", ok, people.DateBeforeBirth},
		{"2099-01-01", "2000-01-01", future, people.DateBeforeBirth},
		{"0000-01-01", "0000", malformed, malformed},
		{"1980-02-30", "1970-01-01", malformed, ok},
	} {
		if birth, death := people.CheckLifeDates(c.birth, c.death, now); birth != c.wantBirth || death != c.wantDeath {
			t.Errorf("born %q, died %q: faults %d and %d, want %d and %d",
				c.birth, c.death, birth, death, c.wantBirth, c.wantDeath)
		}
	}
}
