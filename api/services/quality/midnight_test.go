package quality

import (
	"testing"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestDaysBeginAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		if today(m.Before).String() != m.Yesterday || today(m.At).String() != m.Today || !today(m.At).start().Equal(m.At) {
			t.Errorf("%s does not begin at %v", m.Today, m.At)
		}
	}
}
