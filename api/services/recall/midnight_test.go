package recall

import (
	"slices"
	"testing"
	"time"

	"vertebra/api/fhir/calendar/calendartest"
	"vertebra/api/framework/service"
)

func TestADoseIsListedUnderItsBritishDay(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		for at, want := range map[time.Time]string{m.Before: m.Yesterday, m.At: m.Today} {
			if first, last := spanOf(service.Administration{When: at.Format(time.RFC3339)}); first != want || last != want {
				t.Errorf("%v: from %s to %s, want %s", at, first, last, want)
			}
		}
		if days := daysBetween(m.Yesterday, m.Today, 2); !slices.Equal(days, []string{m.Yesterday, m.Today}) {
			t.Errorf("from %s to %s: %v", m.Yesterday, m.Today, days)
		}
	}
}
