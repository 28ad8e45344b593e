package events_test

import (
	"encoding/base64"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/xml"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// asXML converts a JSON resource to XML.
func asXML(t testing.TB, json string) []byte {
	t.Helper()
	v, err := fhir.ParseJSON([]byte(json))
	if err != nil {
		t.Fatal(err)
	}
	written, err := xml.STU3.Write(v)
	if err != nil {
		t.Fatal(err)
	}
	return written
}

// published publishes a message and returns its notifications.
func (s *shelf) published(t testing.TB, body []byte) []events.Notice {
	t.Helper()
	p, err := events.ParseMessage(body, caller)
	if err != nil {
		t.Fatal(issueOf(err))
	}
	id := string(rune('a' + s.Index%26))
	for _, piece := range p.Pieces(id, s.time) {
		s.update(t, func(tx *txn.Tx) { tx.Put(piece) })
	}
	s.update(t, func(tx *txn.Tx) { events.Publish(tx, p, id, record.RequestID{}) })
	return s.told(t, 1)
}

// arrived returns a notification's body and content type.
func arrived(t testing.TB, s *shelf, n events.Notice) (body, kind string) {
	t.Helper()
	switch {
	case n.Parts != nil:
		packed, err := n.Parts.Read(s)
		if err != nil {
			t.Fatal(err)
		}
		whole, form, err := n.Open(packed)
		if err != nil {
			t.Fatal(err)
		}
		return string(whole), form
	case n.Packed:
		whole, err := events.Unpack(n.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(whole), n.ContentType
	}
	return string(n.Body), n.ContentType
}

// Each mailbox gets the format that it requested, regardless of the published format and size.
func TestFormOfMessages(t *testing.T) {
	random := make([]byte, 60<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	json := strings.Replace(hearing, `"contact":{}`, `"contact":{"value":"1"}`, 1)
	json = strings.NewReplacer(`"responsible":{}`, `"responsible":{"reference":"r"}`, `"focus":[{}]`, `"focus":[{"reference":"r"}]`).Replace(json)
	large := strings.Replace(json, `"family":"Q"`, `"family":"`+base64.StdEncoding.EncodeToString(random)+`"`, 1)
	channel := func(payload string) []byte {
		return []byte(strings.Replace(string(subscription(explicit+"newborn-hearing-1", "M")), `"type":"message"`, `"type":"message"`+payload, 1))
	}
	for _, message := range []string{json, large} {
		for payload, want := range map[string]string{
			"": events.FormatXML, `,"payload":"application/fhir+xml"`: events.FormatXML,
			`,"payload":"application/fhir+json"`: events.FormatJSON, `,"payload":"application/json+fhir;charset=utf-8"`: events.FormatJSON,
		} {
			for _, sent := range [][]byte{[]byte(message), asXML(t, message)} {
				s := newShelf()
				s.keep(t, channel(payload))
				reported := s.published(t, sent)
				if len(reported) != 1 || reported[0].Workflow != "NEWBORNHEARING_1" {
					t.Fatalf("%+v", reported)
				}
				body, kind := arrived(t, s, reported[0])
				if expected := map[string]string{events.FormatXML: string(asXML(t, message)), events.FormatJSON: message}[want]; body != expected || kind != want {
					t.Errorf("payload %q: %s: %.300s\nwant %.300s", payload, kind, body, expected)
				}
			}
		}
	}
}

// Subscriptions from older releases get JSON, until a newer one for the mailbox requests XML.
func TestOlderSubscriptionsGetJSON(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS1 6AE", "Y1", "U"))
	s.subscribe(t, explicit+"pds-change-of-gp-1", "M")
	for key, rec := range s.Records {
		if key.Table == record.Subscriptions {
			rec.Body = []byte(strings.Replace(string(rec.Body), `"payload":"application/fhir+xml",`, "", 1))
			s.Records[key] = rec
		}
	}
	s.load(t, "", patient(number, "LS1 6AE", "Y2", "U"))
	if body, kind := arrived(t, s, s.told(t, 2)[0]); kind != events.FormatJSON || gjson.Get(body, "type").Str != "message" {
		t.Error(kind, body)
	}
	s.time = s.time.Add(1e9)
	s.subscribe(t, explicit+"pds-change-of-gp-1", "M")
	s.load(t, "", patient(number, "LS1 6AE", "Y3", "U"))
	if reported := s.told(t, 2); len(reported) != 1 || reported[0].ContentType != events.FormatXML {
		t.Errorf("%+v", reported)
	}
}

func TestRefusedMessages(t *testing.T) {
	number := `{"url":"name","valueHumanName":{"family":"Q"}},{"url":"birthDateTime","valueDateTime":"1980-02-03"}`
	for _, c := range []struct{ name, body, want string }{
		{"a withdrawal by the number alone", strings.NewReplacer(","+number, "", `"code":"new"`, `"code":"delete"`, `,{"resource":{"resourceType":"Patient"}}`, "").Replace(hearing), "<nil>"},
		{"a new one by the number alone", strings.Replace(hearing, ","+number, "", 1), "400 The extension RoutingDemographics-1 must have the name"},
		{"JSON with what FHIR does not have", strings.Replace(hearing, `"resourceType":"Patient"`, `"resourceType":"Patient","shoeSize":4`, 1),
			"400 The message is not a resource of FHIR STU3: no element of Patient at byte 0 in 'entry/1/resource/shoeSize'"},
		{"XML with what FHIR does not have", `<Bundle xmlns="http://hl7.org/fhir"><shoeSize value="4"/></Bundle>`,
			"400 The body is not a resource in XML: no element of Bundle at byte 57 in 'shoeSize'"},
		{"an event that there is not", strings.Replace(hearing, "newborn-hearing-1", "newborn-haering-1", 1),
			"400 MessageHeader.event is not a known event: there is no event type newborn-haering-1, the nearest are newborn-hearing-1"},
		{"an event of ours", strings.Replace(hearing, "newborn-hearing-1", "pds-change-of-gp-1", 1), "403 The event pds-change-of-gp-1 cannot be published by third parties"},
	} {
		if _, err := events.ParseMessage([]byte(c.body), caller); issueOf(err) != c.want {
			t.Errorf("%s: %s", c.name, issueOf(err))
		}
	}
}

// An XML subscription is stored like its JSON equivalent, with its profile and the server's version.
func TestSubscriptionInXML(t *testing.T) {
	plain := string(subscription(strings.ReplaceAll(explicit, "&", `\u0026`)+"pds-change-of-gp-1", "M"))
	profiled := strings.Replace(plain, `"status"`, `"meta":{"profile":["p"]},"status"`, 1)
	s := newShelf()
	id := s.keep(t, asXML(t, profiled))
	a, err := events.ReadSubscription(s, id, caller, s.time, neverWithheld)
	if err != nil || gjson.GetBytes(a.Body, "meta.profile.0").Str != "p" || gjson.GetBytes(a.Body, "meta.versionId").Str != "1" || gjson.GetBytes(a.Body, "contact.#").Int() != 1 {
		t.Errorf("%s, %v", a.Body, err)
	}
	if body, form := events.Convert(events.FormatXML, a.Body); form != events.FormatXML || !strings.HasPrefix(string(body), `<Subscription xmlns="http://hl7.org/fhir"><id value="`+id) {
		t.Errorf("%s", body)
	}
	for _, meta := range []string{`"versionId":"1"`, `"lastUpdated":"2025-01-01T00:00:00Z"`} {
		if _, err := events.ParseRequest([]byte(strings.Replace(plain, `"status"`, `"meta":{`+meta+`},"status"`, 1)), caller); !strings.HasPrefix(issueOf(err), "400 meta.versionId") {
			t.Error(meta, issueOf(err))
		}
	}
}
