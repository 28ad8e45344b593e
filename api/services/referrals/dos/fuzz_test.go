package dos

import (
	"encoding/json"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/directory"
)

// Every node indexes whatever the register accepts while it applies the log, so a panic would stop the cluster.
func FuzzStoredService(f *testing.F) {
	f.Add(staffService)
	f.Add(`{"type":{"coding":{"code":"a"}},"extension":{"url":"urn:vertebra:age-range",
		"valueRange":{"low":{"value":"0.5","unit":"Weeks"},"high":{"value":1e308}}}}`)
	for _, v := range []string{"null", "1e999", `""`, "[null]", "[[]]", "{}", `[{"during":7,"daysOfWeek":null}]`} {
		f.Add(`{"type":{"coding":{"code":"a"}},"extension":` + v + `,"telecom":` + v + `,"availableTime":` + v +
			`,"notAvailable":` + v + `,"providedBy":` + v + `,"specialty":` + v +
			`,"contained":{"resourceType":"Location","position":{"latitude":` + v + `,"longitude":180}}}`)
	}
	f.Fuzz(func(t *testing.T, body string) {
		w, types := newWorld(), []AnyOf{{{Code: "a"}}}
		w.put(serviceKey("1"), []byte(body))
		w.search(t, Query{Types: types, OpenAt: &testNow, Count: 1})
		w.search(t, Query{Types: types, Born: new(calendar.DayOf(testNow)), Count: 1})
		for _, m := range w.search(t, Query{Types: types, From: &directory.Position{}, Count: 1}).Matches {
			if got := (fhir.Bundle{Entries: []fhir.Entry{entryOf(m, true), entryOf(m, false)}}).JSON(); !json.Valid(got) {
				t.Errorf("invalid JSON: %s", got)
			}
		}
		w.put(serviceKey("1"), nil)
	})
}

func FuzzParameters(f *testing.F) {
	for _, value := range []string{"90|-180|100|mi", "53|-1|0", "a|b,c", "now", "red", "1000"} {
		f.Add(value)
	}
	w := newWorld()
	w.put(serviceKey("1"), []byte(staffService))
	f.Fuzz(func(t *testing.T, value string) {
		for _, name := range append(criteria(), "_count") {
			q, err := parseQuery(map[string]string{"service-type": "a", name: value}, testNow)
			if err != nil {
				continue
			}
			if bounded := q.WithinKM > 0 && q.WithinKM < 161 && q.Count > 0 && q.Count <= maxCount; !bounded {
				t.Errorf("%s: %+v", name, q)
			}
			w.search(t, q)
		}
	})
}

func FuzzCapacity(f *testing.F) {
	f.Add(`{"resourceType":"Parameters","parameter":[{"name":"status","valueCode":"red"},
		{"name":"minutes","valueInteger":7200}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		c, err := parseCapacity([]byte(body), testNow)
		if err == nil && (c.Until.After(testNow) == (c.Status == green) || c.Until.After(testNow.AddDate(0, 0, 5))) {
			t.Errorf("accepted %+v", c)
		}
	})
}
