package events_test

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/services/events"
)

func TestRecordChangesAreFilteredByWhatChanged(t *testing.T) {
	original := patient(number, "LS9 9AA", "Y12345", "U")
	for _, c := range []struct{ from, to, want string }{
		{"Quill", "Verity", "name number practice"},
		{"LS9 9AA", "LS9 9AB", "address number practice samename"},
		{"1980-06-02", "1980-06-03", "birthdate number practice samename"},
		{"female", "male", "gender number practice samename"},
		{"Y12345", "Y99999", "gp number samename"},
		{`"gender"`, `"telecom":[{"id":"d","system":"phone","use":"home","value":"01632960400"}],"gender"`,
			"number practice samename telecom"},
		{`"code":"U"`, `"code":"R"`, "number security"},
	} {
		s := newShelf()
		s.load(t, "", original)
		terms := map[string]string{
			"number": "nhsnumber=" + number, "practice": "registeredgpodscode='Y12345'", "samename": "changed_name=FALSE",
		}
		for _, part := range strings.Fields("name address birthdate gender gp telecom security") {
			terms[part] = "changed_" + part + "=True"
		}
		for mailbox, term := range terms {
			s.subscribeSignals(t, "eventType=pds-record-change-2 AND "+term, "mesh://"+mailbox+"?workflow_id=W")
		}
		s.load(t, "", strings.Replace(original, c.from, c.to, 1))
		if got := mailboxes(s.told(t, 1)); got != c.want {
			t.Errorf("%s: delivered to %q, want %q", c.to, got, c.want)
		}
		if c.want != "number security" {
			continue
		}
		s.load(t, "", original)
		if got, want := mailboxes(s.told(t, 1)), "number practice samename security"; got != want {
			t.Errorf("the end of a restriction: delivered to %q, want %q", got, want)
		}
	}
}

func TestAFilterThatNeverMatchesGetsAWarning(t *testing.T) {
	for criteria, attributes := range map[string]string{
		"pds-record-change-2": "",
		"pds-record-change-2 AND filtering.gpcode=A83008 AND changed_gp=TRUE AND subject=" + number: "",
		"pdm-resource-change-1 AND colour=red":                                                      "",

		"pds-record-change-2 AND colour=red AND changed_gp=yes AND nhsnumber=1": "colour changed_gp nhsnumber",
		"pds-change-of-gp-2 AND changed_name=true":                              "changed_name",
		"pds-change-of-gp-1 AND gpcode=A83008":                                  "gpcode",
		"pdm-resource-change-1 AND colour=red AND colour=blue":                  "colour",
		"pdm-resource-change-1 AND type=other":                                  "type",
	} {
		want := ""
		if attributes != "" {
			want = `filter-never-matches="` + attributes + `"`
		}
		q := signalRequest(t, "eventType="+criteria, "mesh://A?workflow_id=W")
		if got := q.Warn(fhir.Response{}).Header[validate.WarningHeader]; got != want {
			t.Errorf("%s: got %s, want %s", criteria, got, want)
		}
	}
}

func TestASubscriptionThatCannotWorkGetsAWarning(t *testing.T) {
	const mailbox, queue = "mesh://A?workflow_id=W", "arn:aws:sqs:eu-west-2:000000000000:lists"
	const on, off = `"hydration":{"enabled":true},`, `"hydration":{"enabled":false},`
	for _, c := range []struct{ endpoint, inResource, inChannel, want string }{
		{mailbox, "", "", ""},
		{mailbox, off, off, ""},
		{queue, "", "", `unsupported-endpoint="channel.endpoint"`},
		{mailbox, on, "", `no-effect="hydration"`},
		{queue, off, on, `unsupported-endpoint="channel.endpoint", no-effect="channel.hydration"`},
	} {
		body := `{"resourceType":"Subscription","status":"requested","reason":"Lists",` + c.inResource +
			`"criteria":"eventType=pds-change-of-gp-2","channel":{"type":"message",` + c.inChannel +
			`"endpoint":"` + c.endpoint + `","payload":"application/json"}}`
		q, err := events.ParseSignalRequest([]byte(body), true)
		if err != nil {
			t.Fatal(err)
		}
		if got := q.Warn(fhir.Response{}).Header[validate.WarningHeader]; got != c.want {
			t.Errorf("%s: got %s, want %s", body, got, c.want)
		}
	}
}

func TestRejectedCriteriaHaveAReason(t *testing.T) {
	const start = "eventType=pds-change-of-gp-2"
	for criteria, want := range map[string]string{
		start + strings.Repeat(" AND a=b", 11):        "limit of 10",
		start + " AND a=" + strings.Repeat("b", 4096): "limit of 4096 bytes",
		start + " AND a=b OR subject=" + number:       "condition 2 ",
		"subject=" + number:                           "must begin with eventType=",
	} {
		_, err := events.ParseSignalRequest([]byte(`{"criteria":"`+criteria+`"}`), true)
		rejection, ok := errors.AsType[*events.SignalError](err)
		if !ok {
			t.Fatalf("%.60s: %v", criteria, err)
		}
		if !strings.Contains(rejection.Detail, want) || strings.Contains(rejection.Detail, number) {
			t.Errorf("%.60s: the detail is %q, want %q", criteria, rejection.Detail, want)
		}
		if body := string(rejection.JSON()); !strings.Contains(body, `"criteria":"Please provide a valid criteria"`) {
			t.Errorf("%.60s: the national text is missing from %s", criteria, body)
		}
	}
}
