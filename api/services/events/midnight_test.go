package events

import (
	"testing"

	"vertebra/api/fhir/calendar/calendartest"
	"vertebra/api/framework/people"
)

func TestAgeChangesAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		child := person{fields: people.Fields{BirthDate: []byte(`"` + m.Born(4) + `"`)}}
		before, _ := child.age(m.Before)
		after, known := child.age(m.At)
		if before != 3 || after != 4 || !known {
			t.Errorf("born on %s: the age changes from %d to %d at %v", child.birth(), before, after, m.At)
		}
	}
}
