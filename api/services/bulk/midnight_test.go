package bulk

import (
	"fmt"
	"testing"
	"time"

	"vertebra/api/fhir/calendar/calendartest"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

func TestFiltersCountInBritishDays(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		for at, want := range map[time.Time]bool{m.Before: false, m.At: true} {
			r := service.Resource{Body: fmt.Appendf(nil, `{"birthDate":%q,"date":%q}`, m.Born(16), at.Format(time.RFC3339))}
			if age("ge16")(r, at) != want || date("date")(m.Today)(r, at) != want {
				t.Errorf("%s at %v: both filters should report %t", r.Body, at, want)
			}
		}
	}
}

func TestAnIntervalDoesNotShrinkAtTheEndOfAMonth(t *testing.T) {
	monthly := round{Code: "a", Name: "second", Interval: [3]int{0, 1, 0}}
	_, first := (&round{Code: "a", Name: "first"}).keyParts()
	rec := record.Record{Key: record.Key{Rest: first}, Body: []byte(`{"sent":"2027-03-02T12:00:00Z"}`)}
	for day, want := range map[int]bool{31: true, 33: false} {
		if monthly.prevents(rec, time.Date(2027, 3, day, 12, 0, 0, 0, time.UTC)) != want {
			t.Errorf("%d days later: want %t", day-2, want)
		}
	}
}
