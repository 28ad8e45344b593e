package audit

import (
	"testing"
	"time"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestAPatientsDaysAreBritish(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		var q Query
		valid := q.bound("ge"+m.Today) && q.bound("le"+m.Yesterday)
		if !valid || !q.From.Equal(m.At) || !q.To.Equal(m.At.Add(-time.Microsecond)) {
			t.Errorf("%s ends at %v, and %s begins at %v", m.Yesterday, q.To, m.Today, q.From)
		}
	}
}
