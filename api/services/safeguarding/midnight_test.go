package safeguarding

import (
	"testing"
	"time"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestPlansEndAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		s, q := newShelf(), newQuery(t, "ED", "unscheduled", "RR8")
		s.store(t, "LAC", leeds, "endDate", `"`+m.Yesterday+`"`)
		for now, want := range map[time.Time]int{m.Before: 1, m.At: 0} {
			if plans, err := q.activePlans(s, now); len(plans) != want || err != nil {
				t.Errorf("at %v: %d plans, want %d (%v)", now, len(plans), want, err)
			}
		}
	}
}
