package safeguarding

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const (
	child         = "9990000018"
	unknownNumber = "9000000025"
	leeds         = "E08000035"
	bradford      = "E08000032"
)

var at = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

func authority(code string) access.Caller {
	return access.Caller{Mode: access.Application, Organisation: code, Scopes: []string{authorityScope}}
}

// shelf is a shard that holds the child's Patient record.
type shelf struct{ *recordtest.FakeShard }

func newShelf() shelf {
	return shelf{recordtest.New(record.Record{Key: record.Key{Subject: child, Table: record.Demographics}, Version: 1})}
}

func planJSON(t testing.TB, planType, code string, set ...string) []byte {
	t.Helper()
	body := fmt.Sprintf(`{"nhsNumber":%q,"planType":%q,"startDate":"2024-01-01","localAuthority":{"code":%q,"name":"City Council","officeHoursPhone":"01130000001","emergencyDutyTeamPhone":"01130000002"}}`, child, planType, code)
	for i := 0; i+1 < len(set); i += 2 {
		var err error
		if body, err = sjson.SetRaw(body, set[i], set[i+1]); err != nil {
			t.Fatal(err)
		}
	}
	return []byte(body)
}

func (s shelf) store(t testing.TB, planType, code string, set ...string) {
	t.Helper()
	p, err := parsePlan(child, planType, planJSON(t, planType, code, set...), authority(code))
	if err != nil {
		t.Fatal(err)
	}
	a, err := s.upload(p)
	if err != nil || a.Status != 200 || a.ContentType != "application/json" {
		t.Fatal(a, err)
	}
}

func newQuery(t testing.TB, setting, care, organisation string) query {
	t.Helper()
	q, err := parseQuery(map[string][]string{"patient": {child}, "setting": {setting}, "care": {care}}, organisation)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func (s shelf) ask(t testing.TB, organisation string, now time.Time) (string, record.Mutation) {
	t.Helper()
	tx := txn.Begin(s, child)
	a, err := recordAccess(tx, newQuery(t, "ED", "unscheduled", organisation), record.RequestID{2}, now)
	m, err := tx.End(err)
	if err != nil || a.Status != 200 {
		t.Fatal(a, err)
	}
	s.MustApply(t, m)
	return string(a.Body), m
}

func wantStatus(t *testing.T, what string, err error, status int) {
	t.Helper()
	var issue *fhir.Issue
	if !errors.As(err, &issue) || issue.Status != status {
		t.Errorf("%s: %+v, want %d", what, issue, status)
	}
}

func TestInvalidPlans(t *testing.T) {
	for _, c := range []struct {
		what, number, planType string
		body                   []byte
		status                 int
	}{
		{"number", "9990000010", "LAC", planJSON(t, "LAC", leeds), 400},
		{"type", child, "XXX", planJSON(t, "XXX", leeds), 400},
		{"another number", child, "LAC", planJSON(t, "LAC", leeds, "nhsNumber", `"9000000025"`), 400},
		{"another type", child, "LAC", planJSON(t, "CPP", leeds), 400},
		{"no start", child, "LAC", planJSON(t, "LAC", leeds, "startDate", "null"), 400},
		{"start to the month", child, "LAC", planJSON(t, "LAC", leeds, "startDate", `"2024-01"`), 400},
		{"end before start", child, "LAC", planJSON(t, "LAC", leeds, "endDate", `"2023-12-31"`), 400},
		{"invalid end", child, "LAC", planJSON(t, "LAC", leeds, "endDate", `"never"`), 400},
		{"no name", child, "LAC", planJSON(t, "LAC", leeds, "localAuthority.name", `" "`), 400},
		{"no office phone", child, "LAC", planJSON(t, "LAC", leeds, "localAuthority.officeHoursPhone", `""`), 400},
		{"no emergency phone", child, "LAC", planJSON(t, "LAC", leeds, "localAuthority.emergencyDutyTeamPhone", `null`), 400},
		{"phone as a number", child, "LAC", planJSON(t, "LAC", leeds, "localAuthority.officeHoursPhone", `113`), 400},
		{"authority as a text", child, "LAC", planJSON(t, "LAC", leeds, "localAuthority", `"Leeds"`), 400},
		{"long name", child, "LAC", planJSON(t, "LAC", leeds, "localAuthority.name", `"`+strings.Repeat("x", 300)+`"`), 400},
		{"another's plan", child, "LAC", planJSON(t, "LAC", bradford), 403},
		{"no JSON", child, "LAC", []byte(`{`), 400},
		{"a list", child, "LAC", []byte(`[]`), 400},
		{"large", child, "LAC", []byte(strings.Repeat(" ", 20<<10)), 413},
	} {
		_, err := parsePlan(c.number, c.planType, c.body, authority(leeds))
		wantStatus(t, c.what, err, c.status)
	}
	p, err := parsePlan(unknownNumber, "LAC", planJSON(t, "LAC", leeds, "nhsNumber", `"`+unknownNumber+`"`), authority(leeds))
	if err != nil {
		t.Fatal(err)
	}
	_, err = newShelf().upload(p)
	wantStatus(t, "unknown number", err, 404)
}

func TestAuthoritiesReplaceOnlyTheirOwnPlans(t *testing.T) {
	s := newShelf()
	if got, m := s.ask(t, "RR801", at); got != `{"plans":[],"accesses":[]}` || !m.IsZero() {
		t.Error("a patient without plans has a result or a write:", got)
	}
	s.store(t, "CPP", leeds)
	s.store(t, "UNBORN", leeds)
	s.store(t, "CPP", bradford)
	s.store(t, "CPP", leeds, "startDate", `"2025-05-05"`)
	s.store(t, "LAC", leeds, "endDate", `"2026-11-19"`)
	got, _ := s.ask(t, "RR801", at)
	var plans []string
	for _, p := range gjson.Get(got, "plans").Array() {
		plans = append(plans, p.Get("planType").String()+" "+p.Get("localAuthority.code").String()+" "+p.Get("startDate").String()+" "+p.Get("code").String())
	}
	want := []string{"CPP " + bradford + " 2024-01-01 1064311000000109", "CPP " + leeds + " 2025-05-05 1064311000000109", "UNBORN " + leeds + " 2024-01-01 "}
	if !slices.Equal(plans, want) {
		t.Errorf("%q", plans)
	}
	s.store(t, "LAC", leeds, "endDate", `"2026-11-20"`)
	if got, _ := s.ask(t, "RR801", at); gjson.Get(got, "plans.#").Int() != 4 {
		t.Error("the last day is a day of the plan:", got)
	}
	s.store(t, "UNBORN", leeds, "endDate", `"2027-07-01"`)
	for when, want := range map[string]int64{"2027-07-01T22:59:59Z": 3, "2027-07-01T23:00:00Z": 2} { // midnight in Britain
		now, err := time.Parse(time.RFC3339, when)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := s.ask(t, "RR801", now); gjson.Get(got, "plans.#").Int() != want {
			t.Errorf("%s: %s", when, got)
		}
	}
}

func TestAccesses(t *testing.T) {
	s := newShelf()
	s.store(t, "LAC", leeds)
	for i := range 30 {
		got, m := s.ask(t, fmt.Sprintf("R%02d", i), at.Add(time.Duration(i)*time.Minute))
		list := gjson.Get(got, "accesses").Array()
		if len(list) != min(i+1, 25) || list[0].Get("organisation").String() != fmt.Sprintf("R%02d", i) || list[0].Get("setting").String() != "ED" {
			t.Fatal(i, got)
		}
		if len(m.Events) != 1 || m.Events[0].Type != eventAccessed || m.Events[0].Subject != child {
			t.Fatal("an access and its event are one mutation:", m.Events)
		}
		if !slices.IsSortedFunc(list, func(a, b gjson.Result) int {
			return strings.Compare(b.Get("time").String(), a.Get("time").String())
		}) {
			t.Fatal("newest first:", got)
		}
	}
	a, err := readPlans(s, newQuery(t, "ED", "unscheduled", "R29"), at)
	if err != nil || gjson.GetBytes(a.Body, "accesses.#").Int() != 25 || gjson.GetBytes(a.Body, "accesses.0.organisation").String() != "R29" {
		t.Error(string(a.Body), err)
	}
	a, err = readPlans(s, newQuery(t, "OPD", "scheduled", "R99"), at)
	if err != nil || gjson.GetBytes(a.Body, "plans.#").Int() != 1 || gjson.GetBytes(a.Body, "accesses").Raw != "[]" {
		t.Error("scheduled care:", string(a.Body), err)
	}
}

func TestAccessDependsOnAPlanThatItsViewLacks(t *testing.T) {
	q, missing := newQuery(t, "ED", "unscheduled", "RR8"), planTable.Key(child, "CPP/"+bradford)
	q.stored = []record.Key{missing}
	tx := txn.Begin(newShelf(), child)
	if _, err := recordAccess(tx, q, record.RequestID{2}, at); err != nil {
		t.Fatal(err)
	}
	if _, tracked := tx.Tracked(missing); !tracked {
		t.Error("the query can commit on a view that lacks an acknowledged plan")
	}
}

func TestMergeResponses(t *testing.T) {
	var responses []fhir.Response
	for i, authority := range []string{leeds, bradford} {
		s := newShelf()
		s.store(t, "CPP", authority)
		for n := range 20 {
			s.ask(t, fmt.Sprintf("R%d%02d", i, n), at.Add(time.Duration(2*n+i)*time.Minute))
		}
		both, _ := s.ask(t, "R999", at.Add(time.Hour))
		responses = append(responses, fhir.Response{Status: 200, Body: []byte(both)})
	}
	a, err := mergeResponses(responses)
	if err != nil || gjson.GetBytes(a.Body, "plans.#.localAuthority.code").Raw != `["`+leeds+`","`+bradford+`"]` {
		t.Error(string(a.Body), err)
	}
	organisations := gjson.GetBytes(a.Body, "accesses.#.organisation").Array()
	if len(organisations) != 25 || fmt.Sprint(organisations[:4]) != "[R999 R119 R019 R118]" {
		t.Error(organisations)
	}
	if one, err := mergeResponses(responses[:1]); err != nil || string(one.Body) != string(responses[0].Body) {
		t.Error("of one number:", string(one.Body), err)
	}
}

// withdrawn overrides the attributes of the Patient record.
type withdrawn struct {
	record.Reader
	attributes []byte
}

func (w withdrawn) Get(key record.Key) (record.Record, bool, error) {
	rec, found, err := w.Reader.Get(key)
	if key.Table == record.Demographics {
		rec.Attributes = w.attributes
	}
	return rec, found, err
}

func TestNotices(t *testing.T) {
	s := newShelf()
	s.store(t, "LAC", leeds)
	s.store(t, "CPP", leeds)
	s.store(t, "CPP", bradford)
	s.store(t, "LAC", bradford, "endDate", `"2024-02-01"`)
	_, m := s.ask(t, "RR801", at)
	for range 20 {
		sent, err := notify(s, service.Event{Event: m.Events[0], Position: "1/2/0"})
		if err != nil || len(sent) != 2 || sent[0].Authority != bradford || sent[1].Authority != leeds || sent[1].ID != "cpis/1/2/0/1" {
			t.Fatal(sent, err)
		}
		if got := string(sent[1].Body); got != `{"event":"accessed","nhsNumber":"9990000018","planTypes":["CPP","LAC"],"organisation":"RR801","setting":"ED","time":"2026-11-20T12:00:00.000Z"}` {
			t.Fatal(got)
		}
		if got := gjson.GetBytes(sent[0].Body, "planTypes").Raw; got != `["CPP"]` {
			t.Fatal(got)
		}
	}
	for _, eventType := range []string{"pds-record-change", eventAccessed} {
		if sent, err := notify(s, service.Event{Event: record.Event{Type: eventType, Body: []byte("x")}}); sent != nil || err != nil {
			t.Error(eventType, sent, err)
		}
	}
	attributes, err := people.Attributes{AccessStatus: people.AccessStatus{Status: people.Status{State: people.Invalidated}}}.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	change := service.Event{Event: record.Event{Type: fact.NumberChange, Subject: child}}
	sent, err := notify(withdrawn{s, attributes}, change)
	if err != nil || len(sent) != 2 || string(sent[1].Body) != `{"event":"nhs-number-inactivated","nhsNumber":"9990000018","planTypes":["CPP","LAC"]}` {
		t.Errorf("%+v %v", sent, err)
	}
}

func TestInvalidQueries(t *testing.T) {
	right := map[string][]string{"patient": {child}, "setting": {"ED"}, "care": {"unscheduled"}}
	for _, c := range []struct {
		name, value, organisation string
	}{
		{"patient", "9990000010", "RR801"}, {"patient", "", "RR801"}, {"setting", "", "RR801"}, {"setting", "<b>", "RR801"},
		{"care", "", "RR801"}, {"care", "urgent", "RR801"}, {"care", "scheduled", ""}, {"care", "scheduled", "R\n1"},
	} {
		parameters := maps.Clone(right)
		parameters[c.name] = []string{c.value}
		_, err := parseQuery(parameters, c.organisation)
		wantStatus(t, c.name+" "+c.value, err, 400)
	}
	_, err := parseQuery(map[string][]string{"patient": {child}, "setting": {"ED"}, "care": {"unscheduled", "scheduled"}}, "RR801")
	wantStatus(t, "twice", err, 400)
	if a, b := newQuery(t, "ED", "unscheduled", "RR801"), newQuery(t, "ED", "unscheduled", "RR802"); string(a.fingerprint()) == string(b.fingerprint()) {
		t.Error("queries for two organisations have the same fingerprint")
	}
}

func TestAllow(t *testing.T) {
	for _, c := range []struct {
		caller       access.Caller
		store, query bool
	}{
		{access.Caller{Mode: access.HealthcareWorker}, false, true},
		{access.Caller{Mode: access.HealthcareWorker, Scopes: []string{authorityScope}, Organisation: leeds}, false, true},
		{access.Caller{Mode: access.Application, Organisation: leeds}, false, false},
		{authority(leeds), true, false}, {authority(""), false, false},
		{access.Caller{Mode: access.PrivilegedApplication, Organisation: leeds, Scopes: []string{authorityScope}}, false, false},
		{access.Caller{Mode: access.Patient, Patient: child}, false, false},
		{access.Caller{}, false, false},
	} {
		for op, may := range map[string]bool{"StorePlan": c.store, "FindPlans": c.query, "": false} {
			if err := allow(op, c.caller); (err == nil) != may {
				t.Errorf("%q %+v: %v", op, c.caller, err)
			}
		}
	}
}

func FuzzPlan(f *testing.F) {
	f.Add(planJSON(f, "LAC", leeds))
	f.Add([]byte(`{"localAuthority":[],"endDate":{}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		p, err := parsePlan(child, "LAC", body, authority(leeds))
		var issue *fhir.Issue
		if errors.As(err, &issue) && issue.Status >= 400 && issue.Status < 500 {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		s := newShelf()
		_, err = s.upload(p)
		if err != nil {
			t.Fatal(err)
		}
		a, err := readPlans(s, newQuery(t, "ED", "scheduled", "RR801"), at)
		if err != nil || !json.Valid(a.Body) || p.EndDate == "" && gjson.GetBytes(a.Body, "plans.0.localAuthority.name").String() != p.Authority.Name {
			t.Fatal(string(a.Body), err)
		}
	})
}

func (s shelf) upload(p plan) (response fhir.Response, err error) {
	subject := record.Subject(p.NHSNumber)
	_, err = s.Decide(subject, record.RequestID{}, txn.Rule(subject, func(tx *txn.Tx) (err error) {
		response, err = storePlan(tx, p, record.RequestID{})
		return err
	}))
	return response, err
}
