package deaths

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/txn"
	"vertebra/storage/record/recordtest"
)

var noon = time.Date(2026, 11, 4, 12, 0, 0, 0, time.UTC)

const sample = `{"iss":"https://gro.example","jti":"j1","events":{"https://vocab.account.gov.uk/v1/deathRegistered":{
"deathRegistration":"urn:fdc:gro.gov.uk:2023:death:700100200","deathRegistrationTime":"2026-11-04T09:59:00.000Z",
"deathDate":{"value":"2026-11-02","description":null},"freeFormatDeathDate":null,
"subject":{"name":[{"nameParts":[{"type":"GivenName","value":"WINIFRED"},{"type":"GivenName","value":"MAY"},{"type":"FamilyName","value":"ARKWRIGHT"}]},
{"description":"Name before marriage","nameParts":[{"type":"FamilyName","value":"DE"},{"type":"FamilyName","value":"<HOLROYD>"}]}],
"sex":["Female"],"birthDate":[{"value":"1938-04-09"}],"address":[{"postalCode":"HX1 5ER"}],"nhsNumber":"900 000 0009"}}}}`

func TestEventIsRead(t *testing.T) {
	e, err := parseEvent([]byte("\ufeff"+sample), noon)
	want := matching.Details{Number: "9000000009", Names: []matching.Name{{Family: "ARKWRIGHT", Given: "WINIFRED", Further: "MAY"}, {Family: "DE <HOLROYD>"}},
		Gender: "female", Birth: "1938-04-09", Postcode: "HX1 5ER"}
	if err != nil || e.number != "700100200" || e.deathDate != "2026-11-02" || !reflect.DeepEqual(e.details, want) {
		t.Errorf("%+v, %v", e, err)
	}
}

func TestEventNamesItsFirstFault(t *testing.T) {
	const good, updated = "good", "v1/deathRegistrationUpdated"
	for _, c := range []struct {
		field   string
		changes []string
	}{
		{"", []string{sample, "[]"}},
		{"", []string{`"iss"`, `"jti"`}},
		{"events", []string{"v1/deathRegistered", "v1/born", `"j1"`, `""`}},
		{"events", []string{`"events":{`, `"events":{"https://vocab.account.gov.uk/` + updated + `":{},`}},
		{"jti", []string{`"j1"`, "1", ":700100200", ":x"}},
		{"jti", []string{"j1", strings.Repeat("é", 101)}},
		{good, []string{"j1", strings.Repeat("é", 100)}},
		{"events.deathRegistration", []string{"700100200", "1234567890123456789"}},
		{"events.deathRegistration", []string{":2023:", ":2024:"}},
		{"events.deathRegistrationTime", []string{".000Z", ""}},
		{"events.deathRegistrationTime", []string{"09:59:00.000Z", "12:05:01Z"}},
		{good, []string{"09:59:00.000Z", "13:05:00+01:00"}},
		{"events.recordUpdateTime", []string{"v1/deathRegistered", updated}},
		{"events.deathRegistrationUpdateReason", []string{"v1/deathRegistered", updated, "deathRegistrationTime", "recordUpdateTime"}},
		{"events.deathDate.value", []string{"2026-11-02", "2026-11-05"}},
		{"events.deathDate.value", []string{"2026-11-02", "2026-02-30"}},
		{"events.deathDate.value", []string{"2026-11-02", "1938-04-08", `"name"`, `"x"`}},
		{"events.deathDate.value", []string{`{"value":"2026-11-02","description":null}`, `"2026-11-02"`}},
		{good, []string{"2026-11-02", "1938"}},
		{good, []string{`"2026-11-02"`, "null"}},
		{"events.subject.name", []string{`"subject"`, `"x"`}},
		{"events.subject.name", []string{`"name":[`, `"name":[{"nameParts":[{"type":"GivenName","value":" "}]},`}},
		{"events.subject.name", []string{`{"description"`, strings.Repeat("{},", 9) + `{"description"`}},
		{"events.subject.birthDate[0].value", []string{"1938-04-09", "09/04/1938", "Female", "F"}},
		{"events.subject.birthDate[0].value", []string{"1938-04-09", "2027"}},
		{"events.subject.birthDate[0].value", []string{`[{"value":"1938-04-09"}]`, `"1938-04-09"`}},
		{"events.subject.sex[0]", []string{"Female", "F"}},
		{"events.subject.sex[0]", []string{`["Female"]`, `"Female"`}},
		{good, []string{"Female", "Indeterminate", `"address"`, `"x"`, `"900 000 0009"`, "null"}},
		{"events.subject.address[0].postalCode", []string{`"HX1 5ER"`, "5"}},
		{"events.subject.nhsNumber", []string{"0009", "0008"}},
	} {
		_, err := parseEvent([]byte(strings.NewReplacer(c.changes...).Replace(sample)), noon)
		field := good
		if issue := new(fhir.Issue); errors.As(err, &issue) && issue.Status == 400 {
			field = strings.Join(issue.Expression, "")
		}
		if field != c.field || (field == good) != (err == nil) {
			t.Errorf("%.200q: %q (%v), want %q", c.changes, field, err, c.field)
		}
	}
}

// FuzzParseEvent checks that a body is either rejected with an issue or survives storage unchanged.
func FuzzParseEvent(f *testing.F) {
	f.Add([]byte(sample))
	f.Add([]byte(strings.Replace(sample, "MAY", `M\u2028\u0000&Y`, 1)))
	f.Add([]byte(`{"dismiss":true,"note":"a visitor"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, err := parseResolution(body); err != nil && !errors.As(err, new(*fhir.Issue)) {
			t.Fatal(err)
		}
		e, err := parseEvent(body, noon)
		if err != nil {
			if !errors.As(err, new(*fhir.Issue)) {
				t.Fatal(err)
			}
			return
		}
		shelf := recordtest.New()
		tx := txn.Begin(shelf, registrationKey(e.number).Subject)
		m, err := tx.End(registration{Number: e.number, Status: cancelled, Received: noon, Changed: noon, Newest: e.at, Subject: e.subject}.write(tx, noon))
		if err == nil {
			err = shelf.Apply(m)
		}
		if err != nil {
			t.Fatal(err)
		}
		g, err := readRegistration(shelf, registrationKey(e.number))
		details, err2 := g.details()
		if err != nil || err2 != nil || string(g.Subject) != string(e.subject) || !g.hasApplied(e) || !reflect.DeepEqual(details, e.details) {
			t.Fatalf("%+v, %v, %v; want %+v", details, err, err2, e.details)
		}
	})
}

func TestQueryRoundTrip(t *testing.T) {
	q := selection{unresolved, partialDate}.query(5, lastStamp)
	if again, err := makeQuery(q.Args); err != nil || !reflect.DeepEqual(again.Any, q.Any) {
		t.Error(again, err)
	}
	if _, err := makeQuery([]byte("matched||x|9")); err == nil {
		t.Error("a query of arguments that none has")
	}
}
