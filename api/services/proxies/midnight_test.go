package proxies

import (
	"testing"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestRolesBeginAndEndAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		patient, proxy := testPair()
		patient.birth = m.Born(consentAge)
		for name, c := range map[string]struct {
			role   role
			begins bool
		}{
			"start":    {testRole(basisPath, `"consent"`, "provision.period", `{"start":"`+m.Today+`"}`), true},
			"end":      {testRole(basisPath, `"consent"`, "provision.period", `{"end":"`+m.Yesterday+`"}`), false},
			"birthday": {testRole(basisPath, `"`+parental+`"`), false},
		} {
			if c.role.inForce(patient, proxy, m.Before) == c.begins || c.role.inForce(patient, proxy, m.At) != c.begins {
				t.Errorf("the %s does not take effect at %v", name, m.At)
			}
		}
	}
}
