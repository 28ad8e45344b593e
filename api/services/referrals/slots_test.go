package referrals

import "testing"

func TestSlotRangeLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to string
		accepted bool
	}{
		{"2027-10-01T00:00:00+01:00", "2027-10-31T23:59:59+00:00", true},
		{"2027-10-20T09:00:00+01:00", "2027-11-20T09:00:00+00:00", true},
		{"2027-10-20T08:00:00Z", "2027-11-20T09:00:01Z", false},
		{"2027-03-01T00:00:00Z", "2027-04-01T00:00:00Z", true},
		{"2027-01-01T00:00:00Z", "2027-02-01T00:00:01Z", false},
	} {
		_, err := parseSlotQuery(parameters{
			"status": {"free"}, "start": {"ge" + c.from, "le" + c.to}, "_include": {"Slot:schedule", "Schedule:actor:HealthcareService"},
		}, "2000099991")
		if (err == nil) != c.accepted {
			t.Errorf("%s to %s: %v", c.from, c.to, err)
		}
	}
}
