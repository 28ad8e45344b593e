package safeguarding_test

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
	"vertebra/api/services/safeguarding"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const (
	child    = "9990000018"
	stranger = "9000000025"
	leeds    = "E08000035"
	bradford = "E08000032"
)

var at = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

func authority(code string) access.Caller {
	return access.Caller{Mode: access.Application, Organisation: code, Scopes: []string{safeguarding.AuthorityScope}}
}

// shelf is a shard with the child's person in it.
type shelf struct{ *recordtest.Shelf }

func newShelf() shelf {
	return shelf{recordtest.New(record.Record{Key: record.Key{Subject: child, Table: record.Demographics}, Version: 1})}
}

// plan is an upload that is right, with what sjson sets in it.
func plan(t testing.TB, planType, code string, set ...string) []byte {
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
	p, err := safeguarding.ParsePlan(child, planType, plan(t, planType, code, set...), authority(code))
	if err != nil {
		t.Fatal(err)
	}
	d, err := safeguarding.Store(s, p, record.RequestID{1})
	if err != nil || d.Answer.Status != 200 || d.Answer.ContentType != "application/json" {
		t.Fatal(d.Answer, err)
	}
	s.Put(t, d.Mutation)
}

func query(t testing.TB, setting, care, organisation string) safeguarding.Query {
	t.Helper()
	q, err := safeguarding.ParseQuery(map[string][]string{"patient": {child}, "setting": {setting}, "care": {care}}, organisation)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// ask makes an access and returns the answer and the mutation.
func (s shelf) ask(t testing.TB, organisation string, now time.Time) (string, record.Mutation) {
	t.Helper()
	d, err := safeguarding.Ask(s, query(t, "ED", "unscheduled", organisation), record.RequestID{2}, now)
	if err != nil || d.Answer.Status != 200 {
		t.Fatal(d.Answer, err)
	}
	s.Put(t, d.Mutation)
	return string(d.Answer.Body), d.Mutation
}

func refused(t *testing.T, what string, err error, status int) {
	t.Helper()
	var issue *fhir.Issue
	if !errors.As(err, &issue) || issue.Status != status {
		t.Errorf("%s: %+v, want %d", what, issue, status)
	}
}

// TestRefusedPlans: what an upload must say, and whose it may be.
func TestRefusedPlans(t *testing.T) {
	for _, c := range []struct {
		what, number, planType string
		body                   []byte
		status                 int
	}{
		{"number", "9990000010", "LAC", plan(t, "LAC", leeds), 400},
		{"type", child, "XXX", plan(t, "XXX", leeds), 400},
		{"another number", child, "LAC", plan(t, "LAC", leeds, "nhsNumber", `"9000000025"`), 400},
		{"another type", child, "LAC", plan(t, "CPP", leeds), 400},
		{"no start", child, "LAC", plan(t, "LAC", leeds, "startDate", "null"), 400},
		{"start to the month", child, "LAC", plan(t, "LAC", leeds, "startDate", `"2024-01"`), 400},
		{"end before start", child, "LAC", plan(t, "LAC", leeds, "endDate", `"2023-12-31"`), 400},
		{"end that is none", child, "LAC", plan(t, "LAC", leeds, "endDate", `"never"`), 400},
		{"no name", child, "LAC", plan(t, "LAC", leeds, "localAuthority.name", `" "`), 400},
		{"no office phone", child, "LAC", plan(t, "LAC", leeds, "localAuthority.officeHoursPhone", `""`), 400},
		{"no emergency phone", child, "LAC", plan(t, "LAC", leeds, "localAuthority.emergencyDutyTeamPhone", `null`), 400},
		{"phone as a number", child, "LAC", plan(t, "LAC", leeds, "localAuthority.officeHoursPhone", `113`), 400},
		{"authority as a text", child, "LAC", plan(t, "LAC", leeds, "localAuthority", `"Leeds"`), 400},
		{"long name", child, "LAC", plan(t, "LAC", leeds, "localAuthority.name", `"`+strings.Repeat("x", 300)+`"`), 400},
		{"another's plan", child, "LAC", plan(t, "LAC", bradford), 403},
		{"no JSON", child, "LAC", []byte(`{`), 400},
		{"a list", child, "LAC", []byte(`[]`), 400},
		{"large", child, "LAC", []byte(strings.Repeat(" ", 20<<10)), 413},
	} {
		_, err := safeguarding.ParsePlan(c.number, c.planType, c.body, authority(leeds))
		refused(t, c.what, err, c.status)
	}
	p, err := safeguarding.ParsePlan(stranger, "LAC", plan(t, "LAC", leeds, "nhsNumber", `"`+stranger+`"`), authority(leeds))
	if err != nil {
		t.Fatal(err)
	}
	_, err = safeguarding.Store(newShelf(), p, record.RequestID{})
	refused(t, "nobody's number", err, 404)
}

// TestPlansOfAuthorities: plans of several types and authorities stand beside each
// other; one replaces its own; ended ones are not answered.
func TestPlansOfAuthorities(t *testing.T) {
	s := newShelf()
	if got, m := s.ask(t, "RR801", at); got != `{"plans":[],"accesses":[]}` || !m.IsZero() {
		t.Error("no plan: nothing answered, nothing kept:", got)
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
	for when, want := range map[string]int64{"2027-07-01T22:59:59Z": 3, "2027-07-01T23:00:00Z": 2} { // where the authority is the day ends then
		now, err := time.Parse(time.RFC3339, when)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := s.ask(t, "RR801", now); gjson.Get(got, "plans.#").Int() != want {
			t.Errorf("%s: %s", when, got)
		}
	}
}

// TestAccesses: the 25 newest, this one first, kept in the mutation that makes the event.
func TestAccesses(t *testing.T) {
	s := newShelf()
	s.store(t, "LAC", leeds)
	for i := range 30 {
		got, m := s.ask(t, fmt.Sprintf("R%02d", i), at.Add(time.Duration(i)*time.Minute))
		list := gjson.Get(got, "accesses").Array()
		if len(list) != min(i+1, 25) || list[0].Get("organisation").String() != fmt.Sprintf("R%02d", i) || list[0].Get("setting").String() != "ED" {
			t.Fatal(i, got)
		}
		if len(m.Events) != 1 || m.Events[0].Type != safeguarding.EventAccessed || m.Events[0].Subject != child {
			t.Fatal("an access and its event are one mutation:", m.Events)
		}
		if !slices.IsSortedFunc(list, func(a, b gjson.Result) int {
			return strings.Compare(b.Get("time").String(), a.Get("time").String())
		}) {
			t.Fatal("newest first:", got)
		}
	}
	a, err := safeguarding.Again(s, query(t, "ED", "unscheduled", "R29"), at)
	if err != nil || gjson.GetBytes(a.Body, "accesses.#").Int() != 25 || gjson.GetBytes(a.Body, "accesses.0.organisation").String() != "R29" {
		t.Error(string(a.Body), err)
	}
	a, err = safeguarding.Look(s, query(t, "OPD", "scheduled", "R99"), at)
	if err != nil || gjson.GetBytes(a.Body, "plans.#").Int() != 1 || gjson.GetBytes(a.Body, "accesses").Raw != "[]" {
		t.Error("scheduled care:", string(a.Body), err)
	}
}

// TestTogether: what is answered under two numbers of a child is one answer; an access that both keep is told once.
func TestTogether(t *testing.T) {
	var answers []fhir.Answer
	for i, authority := range []string{leeds, bradford} {
		s := newShelf()
		s.store(t, "CPP", authority)
		for n := range 20 {
			s.ask(t, fmt.Sprintf("R%d%02d", i, n), at.Add(time.Duration(2*n+i)*time.Minute))
		}
		both, _ := s.ask(t, "R999", at.Add(time.Hour))
		answers = append(answers, fhir.Answer{Status: 200, Body: []byte(both)})
	}
	a, err := safeguarding.Together(answers)
	if err != nil || gjson.GetBytes(a.Body, "plans.#.localAuthority.code").Raw != `["`+leeds+`","`+bradford+`"]` {
		t.Error(string(a.Body), err)
	}
	organisations := gjson.GetBytes(a.Body, "accesses.#.organisation").Array()
	if len(organisations) != 25 || fmt.Sprint(organisations[:4]) != "[R999 R119 R019 R118]" {
		t.Error(organisations)
	}
	if one, err := safeguarding.Together(answers[:1]); err != nil || string(one.Body) != string(answers[0].Body) {
		t.Error("of one number:", string(one.Body), err)
	}
}

// withdrawn is a shelf whose person's number is nobody's any more.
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

// TestNotices: one to each authority, the same at every attempt; of another event none.
func TestNotices(t *testing.T) {
	s := newShelf()
	s.store(t, "LAC", leeds)
	s.store(t, "CPP", leeds)
	s.store(t, "CPP", bradford)
	s.store(t, "LAC", bradford, "endDate", `"2024-02-01"`)
	_, m := s.ask(t, "RR801", at)
	for range 20 {
		told, err := safeguarding.Told(s, service.Event{Event: m.Events[0], Place: "1/2/0"})
		if err != nil || len(told) != 2 || told[0].Authority != bradford || told[1].Authority != leeds || told[1].ID != "cpis/1/2/0/1" {
			t.Fatal(told, err)
		}
		if got := string(told[1].Body); got != `{"event":"accessed","nhsNumber":"9990000018","planTypes":["CPP","LAC"],"organisation":"RR801","setting":"ED","time":"2026-11-20T12:00:00.000Z"}` {
			t.Fatal(got)
		}
		if got := gjson.GetBytes(told[0].Body, "planTypes").Raw; got != `["CPP"]` {
			t.Fatal(got)
		}
	}
	for _, nobodys := range []string{"pds-record-change", safeguarding.EventAccessed} {
		if told, err := safeguarding.Told(s, service.Event{Event: record.Event{Type: nobodys, Body: []byte("x")}}); told != nil || err != nil {
			t.Error(nobodys, told, err)
		}
	}
	attributes, err := people.Attributes{Standing: people.Standing{Status: people.Status{State: people.Invalidated}}}.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	change := service.Event{Event: record.Event{Type: fact.NumberChange, Subject: child}}
	told, err := safeguarding.Told(withdrawn{s, attributes}, change)
	if err != nil || len(told) != 2 || string(told[1].Body) != `{"event":"nhs-number-inactivated","nhsNumber":"9990000018","planTypes":["CPP","LAC"]}` {
		t.Errorf("%+v %v", told, err)
	}
}

// TestQueries: what is no query.
func TestQueries(t *testing.T) {
	right := map[string][]string{"patient": {child}, "setting": {"ED"}, "care": {"unscheduled"}}
	for _, c := range []struct {
		name, value, organisation string
	}{
		{"patient", "9990000010", "RR801"}, {"patient", "", "RR801"}, {"setting", "", "RR801"}, {"setting", "<b>", "RR801"},
		{"care", "", "RR801"}, {"care", "urgent", "RR801"}, {"care", "scheduled", ""}, {"care", "scheduled", "R\n1"},
	} {
		parameters := maps.Clone(right)
		parameters[c.name] = []string{c.value}
		_, err := safeguarding.ParseQuery(parameters, c.organisation)
		refused(t, c.name+" "+c.value, err, 400)
	}
	_, err := safeguarding.ParseQuery(map[string][]string{"patient": {child}, "setting": {"ED"}, "care": {"unscheduled", "scheduled"}}, "RR801")
	refused(t, "twice", err, 400)
	if a, b := query(t, "ED", "unscheduled", "RR801"), query(t, "ED", "unscheduled", "RR802"); string(a.Bytes()) == string(b.Bytes()) {
		t.Error("queries for two organisations are two")
	}
}

// TestAllow: each operation in each mode.
func TestAllow(t *testing.T) {
	for _, c := range []struct {
		caller       access.Caller
		store, query bool
	}{
		{access.Caller{Mode: access.HealthcareWorker}, false, true},
		{access.Caller{Mode: access.HealthcareWorker, Scopes: []string{safeguarding.AuthorityScope}, Organisation: leeds}, false, true},
		{access.Caller{Mode: access.Application, Organisation: leeds}, false, false},
		{authority(leeds), true, false}, {authority(""), false, false},
		{access.Caller{Mode: access.PrivilegedApplication, Organisation: leeds, Scopes: []string{safeguarding.AuthorityScope}}, false, false},
		{access.Caller{Mode: access.Patient, Patient: child}, false, false},
		{access.Caller{}, false, false},
	} {
		for op, may := range map[string]bool{"StorePlan": c.store, "FindPlans": c.query, "": false} {
			if err := safeguarding.Allow(op, c.caller); (err == nil) != may {
				t.Errorf("%q %+v: %v", op, c.caller, err)
			}
		}
	}
}

// FuzzPlan: any body is refused with an issue, or is stored and found.
func FuzzPlan(f *testing.F) {
	f.Add(plan(f, "LAC", leeds))
	f.Add([]byte(`{"localAuthority":[],"endDate":{}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		p, err := safeguarding.ParsePlan(child, "LAC", body, authority(leeds))
		var issue *fhir.Issue
		if errors.As(err, &issue) && issue.Status >= 400 && issue.Status < 500 {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		s := newShelf()
		d, err := safeguarding.Store(s, p, record.RequestID{1})
		if err != nil {
			t.Fatal(err)
		}
		s.Put(t, d.Mutation)
		a, err := safeguarding.Look(s, query(t, "ED", "scheduled", "RR801"), at)
		if err != nil || !json.Valid(a.Body) || p.EndDate == "" && gjson.GetBytes(a.Body, "plans.0.localAuthority.name").String() != p.Authority.Name {
			t.Fatal(string(a.Body), err)
		}
	})
}
