package referrals

import (
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar/calendartest"
)

func TestAnEncounterStartsOnItsBritishDay(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		encounter := func(start string) *fhir.Value { return fhir.Object("period", fhir.Object("start", start)) }
		if start, ok := startOf(encounter(m.Today+"T00:00:00"), m.At); !ok || !start.Equal(m.At) {
			t.Errorf("midnight on %s is read as %v", m.Today, start)
		}
		if start, ok := startOf(encounter(m.Today), m.At); !ok || start.Before(m.At) || start.Format(time.DateOnly) != m.Today {
			t.Errorf("%s is read as %v", m.Today, start)
		}
	}
}
