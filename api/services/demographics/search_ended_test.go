package demographics_test

import (
	"context"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// findsAt reports whether a search for Carol Hirst with further parameters finds a patient at the given time.
func (s *shelf) findsAt(t *testing.T, parameters string, at time.Time) bool {
	t.Helper()
	values, err := url.ParseQuery("family=Hirst&birthdate=1984-03-02&" + parameters)
	if err != nil {
		t.Fatal(err)
	}
	search, err := demographics.ParseSearch(values, worker)
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	view := func(_ context.Context, _ record.Subject, fn func(record.Reader) error) error { return fn(s) }
	for _, match := range s.find(search.Query()) {
		hit := demographics.Hit{Match: match, Record: s.Records[people.Key(fhir.Number(match.Subject))]}
		outdated, err := search.IsOutdated(t.Context(), view, hit, at)
		if err != nil {
			t.Fatal(err)
		}
		if !outdated {
			return true
		}
	}
	return false
}

// carol returns a patient with the given addresses and contact points.
func carol(number, security, addresses, points string) demographics.Person {
	return demographics.Person{Number: fhir.Number(number), Version: 1, Now: now(), Body: fmt.Appendf(nil,
		`{"resourceType":"Patient","id":%q,"meta":{"versionId":"1","security":[{"code":%q}]},"gender":"female",`+
			`"name":[{"id":"N","use":"usual","family":"Hirst"}],"birthDate":"1984-03-02","address":[%s],"telecom":[%s]}`,
		number, security, addresses, points)}
}

const (
	homeAddress = `{"id":"A","use":"home","postalCode":"LS1 6AE"}`
	homePhone   = `{"id":"H","system":"phone","use":"home","value":"01134960456"}`
	byMobile    = "phone=07700900123"
)

// until adds a period with the given end to the fields of a list item.
func until(end, fields string) string {
	return `{"id":"E",` + fields + `,"period":{"start":"2020-01-01","end":"` + end + `"}}`
}

func mobileUntil(end string) string {
	return until(end, `"system":"phone","use":"mobile","value":"+44 7700 900123"`)
}

func TestADetailIsHistoryFromTheEndOfItsPeriod(t *testing.T) {
	for end, over := range map[string]string{
		"2026-06-14":                "2026-06-14T23:00:00Z", // midnight in summer
		"2026-03-29":                "2026-03-29T23:00:00Z", // a day of 23 hours
		"2026-10-25":                "2026-10-26T00:00:00Z", // a day of 25 hours
		"2028-02":                   "2028-03-01T00:00:00Z",
		"2026-10-25T01:30:00+01:00": "2026-10-25T00:30:01Z", // clocks show this time again an hour later
	} {
		ended, _ := time.Parse(time.RFC3339, over)
		email, temporary := until(end, `"system":"email","value":"Carol@example.org"`), until(end, `"use":"temp","postalCode":"YO1 7HH"`)
		for _, c := range []struct{ query, addresses, points string }{
			{byMobile, homeAddress, homePhone + "," + mobileUntil(end)},
			{byMobile, homeAddress, mobileUntil(end)},
			{"phone=01134960456&email=carol@example.org", homeAddress, homePhone + "," + email},
			{"address-postalcode=YO17HH", homeAddress + "," + temporary, homePhone},
			{"address-postalcode=YO*", temporary, homePhone},
		} {
			s := newShelf()
			s.store(t, carol(jane, "U", c.addresses, c.points))
			before, after := s.findsAt(t, c.query, ended.Add(-time.Millisecond)), s.findsAt(t, c.query, ended)
			if history := s.findsAt(t, c.query+"&_history=true", ended); !before || after || !history {
				t.Errorf("%v: found before the end %t, after it %t, with history %t", c, before, after, history)
			}
		}
	}
}

func TestEndedDetailsThatStillMatch(t *testing.T) {
	for name, c := range map[string]struct{ query, security, addresses, points string }{
		"the number is also current": {byMobile, "U", homeAddress, mobileUntil("2024-12") + "," + mobileUntil("2030")},
		"another number is named":    {"phone=01134960456", "U", homeAddress, homePhone + "," + mobileUntil("2024-12")},
		"the last known number":      {byMobile, "U", homeAddress, mobileUntil("2021")},
		"the last known home":        {"address-postalcode=YO17HH", "U", until("2024-12", `"use":"home","postalCode":"YO1 7HH"`), homePhone},
		// Otherwise the result would confirm a guessed number.
		"a restricted patient": {byMobile, "R", homeAddress, homePhone + "," + mobileUntil("2024-12")},
	} {
		s := newShelf()
		s.store(t, carol(jane, c.security, c.addresses, c.points))
		if !s.findsAt(t, c.query, noon()) {
			t.Errorf("%s: not found", name)
		}
	}
}

func TestADetailOfAMergedNumberEnds(t *testing.T) {
	s := newShelf()
	s.store(t, carol(retained, "U", homeAddress, homePhone))
	old := carol(merged, "U", homeAddress, homePhone+","+mobileUntil("2024-12"))
	old.Status = people.Status{State: people.Superseded, MergedInto: retained}
	s.store(t, old)
	m, err := runNoteMerge(s, merged, retained)
	if err != nil || !s.apply(m) {
		t.Fatal(err)
	}
	if before, after := s.findsAt(t, byMobile, now()), s.findsAt(t, byMobile, noon()); !before || after {
		t.Errorf("found before the end %t, and after it %t", before, after)
	}
}

// The search document of a patient whose number had ended must not be reused when the period is extended.
func TestAnExtendedPeriodIsIndexedAgain(t *testing.T) {
	s := newShelf()
	s.store(t, carol(jane, "U", homeAddress, homePhone+","+mobileUntil("2024-01")))
	next := carol(jane, "U", homeAddress, homePhone+","+mobileUntil("2030"))
	next.Version, next.Before = 2, s.Records[people.Key(jane)]
	next.Before.SameDocument = next.Before.Index
	s.store(t, next)
	if !s.findsAt(t, byMobile, noon()) {
		t.Error("not found")
	}
}

// A new item starts on the British day of the request, and no period may start after that.
func TestPeriodsStartOnTheBritishDay(t *testing.T) {
	for instant, today := range map[string]string{
		"2026-06-14T22:59:59Z": "2026-06-14", "2026-06-14T23:00:00Z": "2026-06-15",
		"2026-03-28T23:30:00Z": "2026-03-28", "2026-03-29T23:00:00Z": "2026-03-30",
		"2026-10-24T23:00:00Z": "2026-10-25", "2026-10-25T23:30:00Z": "2026-10-25",
		"2028-02-29T00:00:00Z": "2028-02-29",
	} {
		add := func(period string) (result, error) {
			s := newShelf()
			s.store(t, carol(jane, "U", homeAddress, homePhone))
			req := patchRequest(jane, 1,
				`{"op":"add","path":"/telecom/-","value":{"system":"phone","use":"mobile","value":"07700900123"`+period+`}}`)
			req.Now, _ = time.Parse(time.RFC3339, instant)
			return decidePatch(s, req)
		}
		d, err := add("")
		if got := gjson.GetBytes(d.Answer.Body, "telecom.1.period.start").Str; got != today {
			t.Errorf("at %s a period starts on %q, want %s: %v", instant, got, today, err)
		}
		day, _ := fhir.ParseDay(today)
		_, fromToday := add(`,"period":{"start":"` + today + `"}`)
		_, fromTomorrow := add(`,"period":{"start":"` + day.AddDate(0, 0, 1).Format(time.DateOnly) + `"}`)
		if fromToday != nil || fromTomorrow == nil {
			t.Errorf("at %s: a start today gives %v, and one tomorrow %v", instant, fromToday, fromTomorrow)
		}
	}
}
