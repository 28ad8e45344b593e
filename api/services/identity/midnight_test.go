package identity

import (
	"testing"
	"time"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestAdulthoodBeginsAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		if m.Today == "2028-02-29" { // nobody becomes 18 on this day
			continue
		}
		if birth := m.Born(adultAge); isAdult(birth, m.Before) || !isAdult(birth, m.At) {
			t.Errorf("born on %s: adulthood does not begin at %v", birth, m.At)
		}
	}
	march := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	if isAdult("2008-02-29", march.Add(-time.Second)) || !isAdult("2008-02-29", march) {
		t.Error("born on 29 February: adulthood does not begin on 1 March")
	}
}
