package dos

import (
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
)

func parse(t *testing.T, text string) *fhir.Value {
	t.Helper()
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil {
		t.Fatal(err, text)
	}
	return v
}

// In 2027, British clocks go forward on 28 March and back on 31 October, at 01:00 UTC. 2 July is a Friday.
func TestHours(t *testing.T) {
	session := func(days, start, end string) string {
		return `"availableTime":[{"daysOfWeek":[` + days + `],"availableStartTime":"` + start +
			`","availableEndTime":"` + end + `"}]`
	}
	closed := func(period string) string {
		return `"availableTime":[{"allDay":true}],"notAvailable":[{"description":"Repairs"},{"during":` + period + `}]`
	}
	for name, c := range map[string]struct{ fields, open, shut string }{
		"summer": {session("", "08:00:00", "18:00:00"), "07-02T07:00:00 07-04T16:59:59", "07-02T06:59:59 07-02T17:00:00"},
		"winter": {session("", "08:00", "18:00"), "01-02T17:00:00", "01-02T07:00:00"},
		"overnight": {session(`"sat"`, "18:30:00", "08:00:00"), "07-03T17:30:00 07-04T06:59:59",
			"07-03T03:00:00 07-04T07:00:00 07-04T20:00:00"},
		"a whole day": {session(`"fri"`, "08:00:00", "08:00:00"), "07-03T06:59:59", "07-02T06:59:59 07-03T07:00:00"},
		"until 23:59": {session(`"fri"`, "08:00:00", "23:59:00"), "07-02T22:59:59", "07-02T23:00:00"},
		"until 23:58": {session(`"fri"`, "08:00:00", "23:58:59"), "", "07-02T22:59:00"},
		"until 24:00": {session(`"fri"`, "08:00:00", "24:00"), "07-02T22:59:59", "07-02T23:00:00"},
		"clock changes": {session("", "01:00:00", "02:00:00"), "10-31T00:30:00 10-31T01:30:00",
			"10-31T02:00:00 03-28T00:59:59 03-28T01:00:00"},
		"all day": {`"availableTime":{"allDay":true,"daysOfWeek":["sun"],"availableStartTime":"09:00:00"}`,
			"10-30T23:00:00 10-31T23:59:59", "10-30T22:59:59 11-01T00:00:00"},
		"unknown day":  {session(`"holidays"`, "08:00:00", "18:00:00"), "", "07-02T12:00:00"},
		"unknown time": {session("", "08:00:00", "late"), "", "07-02T12:00:00"},
		"no hours":     {"", "", "07-02T12:00:00"},
		"closed days": {closed(`{"start":"2027-07-03","end":"2027-07-04"}`), "07-02T22:59:59 07-04T23:00:00",
			"07-02T23:00:00 07-04T22:59:59"},
		"closed instants": {closed(`{"start":"2027-10-31T01:10:00+01:00","end":"2027-10-31T01:40:00+01:00"}`),
			"10-31T00:09:59 10-31T01:30:00", "10-31T00:30:00"},
		"closed from":     {closed(`{"start":"2027-07"}`), "06-30T22:59:59", "12-31T12:00:00"},
		"closed until":    {closed(`{"end":"2027-07"}`), "07-31T23:00:00", "01-01T12:00:00"},
		"unknown closure": {closed(`{"start":"Easter"}`), "", "07-02T12:00:00"},
	} {
		h := hoursOf(parse(t, "{"+c.fields+"}"))
		for want, times := range map[bool]string{true: c.open, false: c.shut} {
			for text := range strings.FieldsSeq(times) {
				if at, err := time.Parse(time.RFC3339, "2027-"+text+"Z"); err != nil || h.openAt(momentOf(at)) != want {
					t.Errorf("%s: open at %s UTC should be %v (%v)", name, text, want, err)
				}
			}
		}
	}
}
