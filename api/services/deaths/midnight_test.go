package deaths

import (
	"testing"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/calendar/calendartest"
)

func TestTheGraceAfterADeathEndsAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		last, _ := calendar.ParseDay(m.Yesterday)
		died := last.AddDays(-activityGraceDays)
		if isSignOfLife(m.Before.Format(time.RFC3339), died) || !isSignOfLife(m.At.Format(time.RFC3339), died) {
			t.Errorf("died on %v: the grace does not end at %v", died, m.At)
		}
	}
}
