package immunisations

import (
	"testing"
	"time"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestAVaccinationIsFoundUnderItsBritishDay(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		q := query{from: m.Today, to: m.Today, wants: func(string) bool { return true }}
		for occurrence, want := range map[string]bool{
			m.Yesterday: false, m.Before.Format(time.RFC3339): false, m.Today: true, m.At.Format(time.RFC3339): true,
		} {
			var one vaccination
			one.occurrence = occurrence
			if q.matches(one) != want {
				t.Errorf("%s: found under %s should be %t", occurrence, m.Today, want)
			}
		}
	}
}
