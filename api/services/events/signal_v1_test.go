package events_test

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

const first = `{"id":"s1","type":"pds-death-notification-1","subject":{"nhsNumber":"` + number + `","familyName":"Q","dob":"1957-03"},` +
	`"source":{"name":"Calder Records","identifier":{"system":"https://fhir.nhs.uk/Id/nhsSpineASID","value":"200000000115"}},"time":"2026-06-01T07:30:00.000Z",` +
	`"data":{"versionId":"W/\"4\"","fullUrl":"https://a/Patient/1","provenance":{"name":"","identifier":{"system":"https://fhir.nhs.uk/Id/nhsSpineASID","value":"1"}},"deathNotificationStatus":"2"}}`

// Errors name the top-level field.
func TestFirstSignals(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"", "", ""},
		{`,"data":{`, `,"other":{`, ""},
		{`"dob":"1957-03"`, `"dob":"1957"`, ""},
		{`"dob":"1957-03"`, `"dob":"1957-13"`, "subject"},
		{`"dob":"1957-03"`, `"dob":"1957-03-01T00:00:00Z"`, "subject"},
		{number, "9995000009", "subject"},
		{`"familyName":"Q",`, "", "subject"},
		{`"subject"`, `"about"`, "subject"},
		{`pds-death-notification-1`, "pds-death-notification-2", "type"},
		{`"name":"Calder Records"`, `"name":""`, "source"},
		{`"value":"200000000115"`, `"value":""`, "source"},
		{`2026-06-01T07:30:00.000Z`, "2026-06-01", "time"},
		{`"id":"s1",`, "", "id"},
		{`"deathNotificationStatus":"2"`, `"deathNotificationStatus":"3"`, "data"},
		{`"deathNotificationStatus":"2"`, `"registrationEncounterCode":"5"`, "data"},
		{`W/\"4\"`, `4`, "data"},
		{`https://a/Patient/1`, `Patient/1`, "data"},
	} {
		_, err := events.ParseV1Signal([]byte(strings.Replace(first, c.old, c.new, 1)))
		var refusal *events.SignalError
		var text struct{ ValidationErrors map[string]string }
		if errors.As(err, &refusal) {
			if err := json.Unmarshal(refusal.JSON(), &text); err != nil {
				t.Fatal(err)
			}
		}
		if _, named := text.ValidationErrors[c.want]; (err == nil) != (c.want == "") || c.want != "" && (!named || len(text.ValidationErrors) != 1) {
			t.Errorf("%s for %s: %v %v", c.new, c.old, err, text)
		}
	}
}

// signals creates a signal subscription.
func (s *shelf) signals(t testing.TB, event, mailbox, payload string) error {
	t.Helper()
	q, err := events.ParseSignalRequest([]byte(`{"resourceType":"Subscription","status":"requested","reason":"","criteria":"eventType='`+event+`'",`+
		`"channel":{"type":"message","endpoint":"mesh://`+mailbox+`?workflow_id=W","payload":"`+payload+`"}}`), true)
	if err != nil {
		t.Fatal(err)
	}
	id, err := events.NewOrganisationID(s.drawn)
	if err != nil {
		t.Fatal(err)
	}
	d, err := s.try(func(tx *txn.Tx) (fhir.Response, error) {
		return events.SubscribeSignals(tx, q, id, caller, record.RequestID{}, s.time)
	})
	if err == nil {
		s.apply(t, d)
	}
	return err
}

// Version 1 signals are delivered unchanged for any payload type, unless the patient is restricted.
func TestV1SignalsAreDeliveredUnchanged(t *testing.T) {
	s := newShelf()
	for mailbox, of := range map[string][2]string{
		"A": {"pds-death-notification-1", "application/json"}, "B": {"pds-death-notification-1", "application/fhir+json"},
		"C": {"pds-death-notification-2", "application/json"}, "D": {"pds-change-of-gp-1", "application/json"},
	} {
		if err := s.signals(t, of[0], mailbox, of[1]); err != nil {
			t.Fatal(err)
		}
	}
	e, err := events.ParseV1Signal([]byte(first))
	if err != nil {
		t.Fatal(err)
	}
	publish := func() []events.Notice {
		s.update(t, func(tx *txn.Tx) { events.PublishSignal(tx, e, record.RequestID{}) })
		return s.told(t, 1)
	}
	reported := publish()
	if got := mailboxes(reported); got != "A B" {
		t.Fatal(got)
	}
	for _, n := range reported {
		if string(n.Body) != first || n.ContentType != "application/json" {
			t.Errorf("%s %s", n.ContentType, n.Body)
		}
	}
	s.load(t, "", patient(number, "LS1 6AE", "Y1", "R"))
	if reported := publish(); len(reported) > 0 {
		t.Errorf("told of somebody who is sensitive: %+v", reported)
	}
}

// A subscription to an unknown type is rejected until an operator adds the type.
func TestNoSilentSubscriptions(t *testing.T) {
	s := newShelf()
	for event, want := range map[string]string{
		"pds-record-change-2": "", "pds-record-change-1": "pds-record-change-2", "pds-deaht-notification-2": "pds-death-notification-2",
		"PDS-Record-Change-2": "pds-record-change-2", "anything": "gpreg-change-gp-req-1, ", "ward-round-1": "there are ",
	} {
		err := s.signals(t, event, "A", "application/json")
		var refusal *events.SignalError
		if want == "" != (err == nil) || want != "" && (!errors.As(err, &refusal) || refusal.Status != 400 || !strings.Contains(refusal.Reason(), want)) {
			t.Errorf("%s: %v", event, err)
		}
		if _, err := txn.Run(s, "", func(tx *txn.Tx) error {
			return events.NewHook(tx, "h", events.HookSettings{Criteria: "eventType=" + event, URL: "https://h"}, s.time)
		}); (err == nil) != (want == "") {
			t.Errorf("a webhook for %s: %v", event, err)
		}
	}
	for _, stage := range []events.Lifecycle{events.Active, events.Withdrawn} {
		if err := events.CheckStage("ward-round-1", stage); err != nil {
			t.Fatal(err)
		}
		m, err := txn.Run(s, "", func(tx *txn.Tx) error { return events.SetStage(tx, "ward-round-1", stage) })
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
		if err := s.signals(t, "ward-round-1", "A", "application/json"); (err == nil) != (stage == events.Active) {
			t.Errorf("%q: %v", stage, err)
		}
		a, err := events.EventTypes(s)
		if err != nil || strings.Contains(string(a.Body), "ward-round-1") != (stage == events.Active) {
			t.Errorf("%s, %v", a.Body, err)
		}
	}
	for event, stage := range map[string]events.Lifecycle{"ward-round-1": events.Deprecated, "ward round": events.Active, "pds-record-change-2 ": events.Active, "vaccinations-1": "gone", "vaccination-1": events.Active} {
		if events.CheckStage(event, stage) == nil {
			t.Errorf("%s can be %q", event, stage)
		}
	}
	if err := events.CheckStage("pds-change-of-gp-3", events.Active); err != nil {
		t.Error("a later version:", err)
	}
	if _, err := txn.Run(s, "", func(tx *txn.Tx) error { return events.SetStage(tx, "ward-round-1", events.Withdrawn) }); err == nil {
		t.Error("an event that there is not can be withdrawn")
	}
}

// A signal's links use the cluster's base URL.
func TestLinksLeadHere(t *testing.T) {
	s := newShelf()
	s.book.BaseURL = "https://spine.example"
	for mailbox, payload := range map[string]string{"A": "application/json", "B": "application/fhir+json"} {
		if err := s.signals(t, "pds-change-of-gp-2", mailbox, payload); err != nil {
			t.Fatal(err)
		}
	}
	s.load(t, "", patient(number, "LS1 6AE", "Y1", "U"))
	s.load(t, "", patient(number, "LS1 6AE", "Y2", "U"))
	reported := s.told(t, len(s.events))
	if len(reported) == 0 {
		t.Fatal("nothing is told")
	}
	for _, n := range reported {
		if body := string(n.Body); !strings.Contains(body, `"https://spine.example/personal-demographics/FHIR/R4/Patient/`+number+`"`) || strings.Contains(body, "api.service") {
			t.Error(body)
		}
	}
}

func TestDocumentListsEveryEvent(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guides/events.md")
	if err != nil {
		t.Fatal(err)
	}
	a, err := events.EventTypes(newShelf())
	if err != nil {
		t.Fatal(err)
	}
	names := gjson.GetBytes(a.Body, "signals.#.type").Array()
	names = append(names, gjson.GetBytes(a.Body, "messages.#.type").Array()...)
	for _, name := range names {
		if !strings.Contains(string(page), "`"+name.Str+"`") {
			t.Errorf("docs/guides/events.md does not have %s", name.Str)
		}
	}
	if len(names) < 28 {
		t.Errorf("%d events", len(names))
	}
}
