package people

import (
	"fmt"
	"testing"
	"time"
)

// Contact details, registrations and possible birth dates all change at British midnight.
func TestRulesChangeAtBritishMidnight(t *testing.T) {
	for _, c := range []struct{ last, next, midnight string }{
		{"2026-06-14", "2026-06-15", "2026-06-14T23:00:00Z"},
		{"2026-03-28", "2026-03-29", "2026-03-29T00:00:00Z"},
		{"2026-03-29", "2026-03-30", "2026-03-29T23:00:00Z"},
		{"2026-10-24", "2026-10-25", "2026-10-24T23:00:00Z"},
		{"2026-10-25", "2026-10-26", "2026-10-26T00:00:00Z"},
		{"2028-02-28", "2028-02-29", "2028-02-29T00:00:00Z"},
		{"2028-02", "2028-03-01", "2028-03-01T00:00:00Z"},
	} {
		patient := fmt.Appendf(nil, `{"telecom":[{"system":"phone","use":"home","value":"home",%[1]s},`+
			`{"system":"phone","use":"mobile","value":"mobile",%[1]s},{"system":"email","value":"email",%[1]s},`+
			`{"system":"phone","use":"work","value":"work"}],"generalPractitioner":[{"identifier":{"value":"A83008",%[1]s}}]}`,
			`"period":{"end":"`+c.last+`"}`)
		midnight, _ := time.Parse(time.RFC3339, c.midnight)
		describe := func(now time.Time) string {
			contacts := ContactsOf(patient, now)
			birth, _ := CheckLifeDates(c.next, "", now)
			return fmt.Sprintf("%s,%s,%s %v %s, ends at midnight %t, unborn %t", contacts.Landline, contacts.Mobile, contacts.Email,
				contacts.Phones, CurrentPractice(patient, now), contacts.Until.Equal(midnight), birth == DateInFuture)
		}
		want := "home,mobile,email [home mobile work] A83008, ends at midnight true, unborn true"
		if got := describe(midnight.Add(-1)); got != want {
			t.Errorf("at the end of %s: got %q, want %q", c.last, got, want)
		}
		want = "work,, [work] , ends at midnight false, unborn false"
		if got := describe(midnight); got != want {
			t.Errorf("after %s: got %q, want %q", c.last, got, want)
		}
	}
}
