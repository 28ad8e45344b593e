package dos

import (
	"fmt"
	"testing"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/calendar/calendartest"
)

// offers reports whether a search finds a stored service with the given fields in its age extension.
func offers(t *testing.T, fields string, q Query, now time.Time) bool {
	t.Helper()
	w := newWorld()
	const service = `{"type":[{"coding":[{"code":"a"}]}],"extension":[{"url":%q,%s}]}`
	w.put(serviceKey("1"), fmt.Appendf(nil, service, ageExtension, fields))
	q.Types, q.Count = []AnyOf{{{Code: "a"}}}, 1
	result, err := newSearch(q, w.mirrors, now).run(w)
	if err != nil {
		t.Fatal(err)
	}
	return result.Total == 1
}

func bornOn(t *testing.T, date string) Query {
	t.Helper()
	born, ok := calendar.ParseDay(date)
	if !ok {
		t.Fatalf("%q is not a day", date)
	}
	return Query{Born: &born}
}

// On 15 January 2027, each limit is reached by those born on first, and is not yet exceeded by those born on last.
func TestAgesAreComparedInTheUnitOfTheLimit(t *testing.T) {
	for _, c := range []struct {
		first, last string
		limits      []string
	}{
		{"2011-01-15", "2010-01-16", []string{`"value":16`, `"value":"16"`, `"value":" 16.0 ","unit":"Years"`,
			`"value":16,"code":"a","unit":"months"`, `"value":16,"code":"","unit":null`, `"value":16,"unit":"yrs"`}},
		{"2026-07-15", "2026-06-16", []string{`"value":6,"code":"mo"`, `"value":"6","unit":"MONTHS"`, `"value":0.5`,
			`"value":6,"code":"months"`, `"value":6,"code":"258706009","unit":"month(s)"`}},
		{"2026-12-18", "2026-12-12", []string{`"value":4,"code":"wk"`, `"value":4,"unit":"Week"`}},
		{"2026-12-18", "2026-12-18", []string{`"value":28,"code":"d"`, `"value":28,"unit":"days"`}},
	} {
		for _, limit := range c.limits {
			low, high := `"valueRange":{"low":{`+limit+`}}`, `"valueRange":{"high":{`+limit+`}}`
			youngest, oldest := bornOn(t, c.first), bornOn(t, c.last)
			if !offers(t, low, youngest, testNow) || offers(t, low, Query{Born: new(*youngest.Born + 1)}, testNow) {
				t.Errorf("%s: the youngest patient was not born on %s", low, c.first)
			}
			if !offers(t, high, oldest, testNow) || offers(t, high, Query{Born: new(*oldest.Born - 1)}, testNow) {
				t.Errorf("%s: the oldest patient was not born on %s", high, c.last)
			}
		}
	}
}

func TestAnUnreadableLimitMatchesNoSearchByAge(t *testing.T) {
	all := []string{`"valueString":"adults"`, `"valueRange":"16+"`, `"valueRange":{"min":{"value":16}}`}
	for _, limit := range []string{
		`16`, `{}`, `{"value":"sixteen"}`, `{"value":""}`, `{"value":true}`, `{"value":-1}`, `{"value":"NaN"}`,
		`{"value":"Inf"}`, `{"value":16,"unit":"m"}`, `{"value":16,"code":"s"}`, `{"value":16,"code":12}`,
		`{"value":16,"comparator":"<"}`,
	} {
		all = append(all, `"valueRange":{"low":`+limit+`}`, `"valueRange":{"high":`+limit+`}`)
	}
	for _, fields := range all {
		for _, q := range []Query{{Age: new(0)}, {Age: new(40)}, bornOn(t, "2027-01-15"), bornOn(t, "1980-01-01")} {
			if offers(t, fields, q, testNow) {
				t.Errorf("%s matches a search by age", fields)
			}
		}
		if !offers(t, fields, Query{}, testNow) {
			t.Errorf("%s does not match a search without an age", fields)
		}
	}
}

func TestAgesChangeAtBritishMidnight(t *testing.T) {
	const adults, firstDay = `"valueRange":{"low":{"value":16}}`, `"valueRange":{"high":{"value":0,"code":"d"}}`
	for _, m := range calendartest.Midnights() {
		adult, baby := bornOn(t, m.Born(16)), bornOn(t, m.Yesterday)
		if offers(t, adults, adult, m.Before) || !offers(t, adults, adult, m.At) {
			t.Errorf("a patient does not become 16 at %v", m.At)
		}
		if !offers(t, firstDay, baby, m.Before) || offers(t, firstDay, baby, m.At) {
			t.Errorf("a baby does not become a day old at %v", m.At)
		}
	}
}
