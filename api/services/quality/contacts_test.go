package quality

import (
	"testing"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
)

// The issues of contact details change when a period ends, both in a patient's state and in the lists.
func TestContactIssuesFollowPeriods(t *testing.T) {
	found, ends := contactIssues(people.FieldsOf([]byte(`{"telecom":[
{"system":"phone","use":"home","value":"123","period":{"end":"2026-06-10"}},
{"system":"phone","use":"mobile","value":"07700900111","period":{"end":"2026-06-12"}},
{"system":"phone","use":"mobile","value":"07700900222","period":{"end":"2026-06-14"}},
{"system":"email","value":"l@mail.example","period":{"end":"2026-06"}}]}`)))
	s := state{Changed: dayOf(calendar.Date(2026, 6, 1)), ContactEnds: ends}
	s.stored.Key.Subject = "9990000018"
	for _, i := range found.sorted() {
		s.Since[i] = s.Changed
	}
	for date, want := range map[string]issues{
		"2026-06-10": 1 << badPhone, "2026-06-11": 0, "2026-06-14": 0, "2026-06-15": 1 << noMobile,
		"2026-06-30": 1 << noMobile, "2026-07-01": 1<<noMobile | 1<<noEmail,
	} {
		on, _ := calendar.ParseDay(date)
		got, _ := s.issuesOn(dayOf(on))
		match, _ := selection{on: dayOf(on)}.query(0, lastNumber).Check(s.document())
		if _, listed := issuesOf(match); got != want || listed != want {
			t.Errorf("on %s the issues are %b and the listed ones %b, want %b", date, got, listed, want)
		}
	}
}
