package implants

import (
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar/calendartest"
)

func TestAnImplantCanBeRecordedFromBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		implant := fhir.Object("timingPeriod", fhir.Object("start", m.Today))
		if checkPeriod(implant, m.Before) == nil || checkPeriod(implant, m.At) != nil {
			t.Errorf("%s does not begin at %v", m.Today, m.At)
		}
	}
}
