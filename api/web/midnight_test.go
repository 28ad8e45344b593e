package web

import (
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestAgesAndPeriodsChangeAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		resource := gjson.Parse(`{"birthDate":"` + m.Born(4) + `","address":[{"period":{"end":"` + m.Yesterday + `"}}]}`)
		before, after := Patient{resource, m.Before}, Patient{resource, m.At}
		if before.Age() != "3 years" || after.Age() != "4 years" {
			t.Errorf("at %v, the age changes from %s to %s", m.At, before.Age(), after.Age())
		}
		if len(before.Current("address")) != 1 || len(after.Current("address")) != 0 {
			t.Errorf("the address does not end at %v", m.At)
		}
	}
}
