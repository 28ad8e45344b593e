package events_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/xml"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// A change of address matches the old and the new area, and no other.
func TestAddressOldAndNew(t *testing.T) {
	s := newShelf()
	for postcode, area := range map[string]events.Area{"LS1": {Authority: "E08000035", CCG: "15F"}, "LS": {Authority: "E08"}, "CF10": {Authority: "W06000015"}} {
		m, err := txn.Run(s, "", func(tx *txn.Tx) error { return events.SetArea(tx, postcode, "", area) })
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
	}
	s.load(t, "", patient(number, "LS1 6AE", "Y12345", "U"))
	for mailbox, criteria := range map[string]string{
		"OLD": generic("UHV_POSTCODE_LACODE", "E08000035", "pds-change-of-address-1"), "NEW": generic("UHV_POSTCODE_LACODE", "W06000015", "pds-change-of-address-1"),
		"CCG": generic("CHO_POSTCODE_CCG", "15F", "pds-change-of-address-1"), "WIDER": generic("UHV_POSTCODE_LACODE", "E08", "pds-change-of-address-1"),
		"WALES": generic("COUNTRYCODE", "W92000004", "pds-change-of-address-1"), "ENGLAND": generic("COUNTRYCODE", "E92000001", "pds-change-of-address-1"),
		"SCOTLAND": generic("COUNTRYCODE", "S92000003", "pds-change-of-address-1"), "GP": generic("GP_GP_GP", "Y12345", "pds-change-of-address-1"),
		"DEATH": generic("COUNTRYCODE", "W92000004", "pds-death-notification-1"),
	} {
		s.subscribe(t, criteria, mailbox)
	}
	s.load(t, "", patient(number, "CF10 1AA", "Y12345", "U"))
	if got, want := mailboxes(s.told(t, 2)), "CCG ENGLAND GP NEW OLD WALES"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	s.load(t, "", patient(number, "CF10 1AA", "Y99999", "U"))
	if got := mailboxes(s.told(t, 2)); got != "" {
		t.Errorf("a change of practice is no change of address: %s", got)
	}
}

// Percent-encoding does not change the criteria.
func TestCriteriaAsQuery(t *testing.T) {
	criteria := explicit + "pds-change-of-gp-1&tag=a|b"
	plain, err := events.ParseCriteria(criteria)
	encoded, again := events.ParseCriteria(strings.ReplaceAll(criteria, "|", "%7C"))
	if err != nil || again != nil || !reflect.DeepEqual(plain, encoded) {
		t.Errorf("%+v %v, %+v %v", plain, err, encoded, again)
	}
}

// Mex-PartnerID names a single subscription or, of several, those with a tag.
func TestOneCopyForEachMailbox(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS1 6AE", "Y12345", "U"))
	one := s.subscribe(t, explicit+"pds-change-of-gp-1&tag=t", "A")
	s.subscribe(t, generic("GP_GP_GP", "Y2", "pds-change-of-gp-1"), "A")
	two := s.subscribe(t, generic("GP_GP_GP", "Y2", "pds-change-of-gp-1")+"&tag=u", "A")
	alone := s.subscribe(t, explicit+"pds-change-of-gp-1&MessageHeader.event=pds-change-of-gp-2", "B")
	s.subscribe(t, explicit+"pds-change-of-gp-1", "C")
	s.subscribe(t, generic("GP_GP_GP", "Y2", "pds-change-of-gp-1"), "C")
	s.load(t, "", patient(number, "LS1 6AE", "Y2", "U"))
	reported := s.told(t, 2)
	if got := mailboxes(reported); got != "A B B C" {
		t.Fatalf("%s: one for each mailbox and version of the event", got)
	}
	want := map[string]string{"A": one + "|t~~~" + two + "|u", "B": alone + "|", "C": ""}
	for _, n := range reported {
		if n.Partner != want[n.Mailbox] {
			t.Errorf("%s: %q, want %q", n.Mailbox, n.Partner, want[n.Mailbox])
		}
	}
	again := s.told(t, 2)
	for i := range reported {
		if reported[i].ID != again[i].ID || string(reported[i].Body) != string(again[i].Body) {
			t.Error("the same event must make the same copy")
		}
	}
}

func TestSelection(t *testing.T) {
	for _, c := range []struct {
		name, criteria, pds string
		changed             string
		want                string
	}{
		{"matching", explicit + "pds-record-change-1", "", patient(number, "LS1 6AE", "Y1", "U"), "A"},
		{"S-flagged now", explicit + "pds-record-change-1", "", patient(number, "LS2 6AE", "Y1", "R"), ""},
		{"V-flagged now", explicit + "pds-record-change-1", "", patient(number, "LS2 6AE", "Y1", "V"), ""},
		{"I-flagged now", explicit + "pds-record-change-1", `,"invalidated":true`, patient(number, "LS2 6AE", "Y1", "U"), ""},
		{"superseded", explicit + "pds-record-change-1", `,"supersededBy":"` + otherNumber + `"`, patient(number, "LS2 6AE", "Y1", "U"), "A"},
		{"too old", explicit + "pds-record-change-1&Patient.age=lt44", "", patient(number, "LS1 6AE", "Y1", "U"), ""},
		{"44 until tomorrow", explicit + "pds-record-change-1&Patient.age=lt45&Patient.age=gt43", "", patient(number, "LS1 6AE", "Y1", "U"), "A"},
		{"registered", explicit + "pds-record-change-1&GPRegistration=RegisteredOnly", "", patient(number, "LS1 6AE", "Y1", "U"), "A"},
		{"unregistered", explicit + "pds-record-change-1&GPRegistration=UnregisteredOnly", "", patient(number, "LS1 6AE", "Y1", "U"), ""},
		{"another person", strings.Replace(explicit, number, otherNumber, 1) + "pds-record-change-1", "", patient(number, "LS1 6AE", "Y1", "U"), ""},
	} {
		s := newShelf()
		s.load(t, "", patient(number, "LS9 9AA", "Y12345", "U"))
		s.subscribe(t, c.criteria, "A")
		s.load(t, c.pds, c.changed)
		if got := mailboxes(s.told(t, len(s.events))); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// If a patient moves as their restriction is lifted, the old address is not disclosed.
func TestRestrictedAddressStaysHidden(t *testing.T) {
	for before, hidden := range map[string]bool{"U": false, "R": true, "V": true} {
		s := newShelf()
		s.load(t, "", patient(number, "CF10 1AA", "Y12345", before))
		s.subscribe(t, explicit+"pds-change-of-address-1&MessageHeader.event=pds-change-of-gp-1", "A")
		s.subscribe(t, generic("COUNTRYCODE", "W92000004", "pds-change-of-address-1"), "WALES")
		s.load(t, "", patient(number, "M1 1AA", "Y2", "U"))
		reported := s.told(t, len(s.events))
		if got, want := mailboxes(reported), map[bool]string{false: "A A WALES", true: "A A"}[hidden]; got != want {
			t.Errorf("%s: %q are told, want %q", before, got, want)
		}
		for _, n := range reported {
			if body := string(n.Body); hidden && (strings.Contains(body, "CF10 1AA") || strings.Contains(body, "Y12345")) {
				t.Errorf("%s: %s", before, body)
			}
		}
	}
}

// A replayed event is suppressed if the patient has since been restricted or invalidated.
func TestReplayChecksCurrentRestrictions(t *testing.T) {
	for _, now := range []struct{ security, pds, want string }{{"U", "", "A A"}, {"R", "", ""}, {"U", `,"invalidated":true`, ""}} {
		s := newShelf()
		s.load(t, "", patient(number, "LS9 9AA", "Y1", "U"))
		s.subscribe(t, explicit+"pds-change-of-address-1", "A")
		s.subscribeSignals(t, "eventType=pds-record-change-2", "mesh://A?workflow_id=W")
		s.load(t, "", patient(number, "M1 1AA", "Y1", "U"))
		happened := s.events
		s.load(t, now.pds, patient(number, "M1 1AA", "Y1", now.security))
		s.events = happened
		if got := mailboxes(s.told(t, len(happened))); got != now.want {
			t.Errorf("%+v: %q", now, got)
		}
	}
}

// A restriction sends both signals.
func TestFlagsAreSignalled(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS9 9AA", "Y12345", "U"))
	for _, name := range []string{"patientflags-change-1", "pds-record-change-2"} {
		s.subscribeSignals(t, "eventType="+name, "mesh://"+name[:3]+"?workflow_id=W")
	}
	s.load(t, "", patient(number, "LS9 9AA", "Y12345", "R"))
	if got := mailboxes(s.told(t, len(s.events))); got != "pat pds" {
		t.Error(got)
	}
}

// Every way of subscribing to test signals starts their timer.
func TestTestSignalsBegin(t *testing.T) {
	const criteria, endpoint = "eventType=mns-test-signal-1", "mesh://A?workflow_id=W"
	for name, ask := range map[string]func(s *shelf) (record.Mutation, error){
		"changed": func(s *shelf) (record.Mutation, error) {
			id := s.subscribeSignals(t, "eventType=pds-record-change-2", endpoint)
			d, err := s.try(func(tx *txn.Tx) (fhir.Response, error) {
				return events.ReplaceSignals(tx, signalRequest(t, criteria, endpoint), id, caller, record.RequestID{}, s.time)
			})
			return d, err
		},
		"webhook": func(s *shelf) (record.Mutation, error) {
			return txn.Run(s, "", func(tx *txn.Tx) error {
				return events.NewHook(tx, "h", events.HookSettings{Criteria: criteria, URL: "https://h"}, s.time)
			})
		},
		"new": func(s *shelf) (record.Mutation, error) {
			d, err := s.try(func(tx *txn.Tx) (fhir.Response, error) {
				return events.SubscribeSignals(tx, signalRequest(t, criteria, endpoint), "s", caller, record.RequestID{}, s.time)
			})
			return d, err
		},
	} {
		s := newShelf()
		m, err := ask(s)
		if err != nil {
			t.Fatal(name, err)
		}
		s.apply(t, m)
		timer := func(w record.Write) bool { return w.Key.Table == record.EventStages && len(w.Postings) == 1 }
		if !slices.ContainsFunc(m.Writes, timer) {
			t.Errorf("%s: nothing comes due", name)
		}
	}
}

func signalRequest(t testing.TB, criteria, endpoint string) events.SignalRequest {
	t.Helper()
	q, err := events.ParseSignalRequest([]byte(`{"resourceType":"Subscription","status":"requested","reason":"","criteria":"`+criteria+
		`","channel":{"type":"message","endpoint":"`+endpoint+`","payload":"application/fhir+json"}}`), true)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func (s *shelf) subscribeSignals(t testing.TB, criteria, endpoint string) string {
	t.Helper()
	id, err := events.NewOrganisationID(s.drawn)
	if err != nil {
		t.Fatal(err)
	}
	d, err := s.try(func(tx *txn.Tx) (fhir.Response, error) {
		return events.SubscribeSignals(tx, signalRequest(t, criteria, endpoint), id, caller, record.RequestID{}, s.time)
	})
	if err != nil {
		t.Fatal(err)
	}
	s.apply(t, d)
	return id
}

// A subscription gets no earlier events, and gets all later ones despite clock skew.
func TestNoHistory(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS9 9AA", "Y1", "U"))
	s.load(t, "", patient(number, "LS9 9AB", "Y1", "U"))
	s.time = s.time.Add(5 * time.Second)
	s.subscribe(t, explicit+"pds-change-of-address-1", "A")
	s.subscribe(t, generic("GP_GP_GP", "Y1", "pds-change-of-address-1"), "B")
	if got := mailboxes(s.told(t, len(s.events))); got != "" {
		t.Error(got)
	}
	s.time = s.time.Add(-500 * time.Millisecond) // the clock of the node that made the change
	s.load(t, "", patient(number, "LS9 9AC", "Y1", "U"))
	if got := mailboxes(s.told(t, 2)); got != "A B" {
		t.Error(got)
	}
}

// Explicit and generic subscriptions stop matching at their end.
func TestEnd(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS1 6AE", "Y1", "U"))
	end := s.time.Add(time.Hour)
	with := []byte(`"end":"` + end.Format(time.RFC3339) + `","reason"`)
	var ids []string
	for mailbox, criteria := range map[string]string{"A": explicit + "pds-change-of-gp-1", "B": generic("COUNTRYCODE", "E92000001", "pds-change-of-gp-1")} {
		ids = append(ids, s.keep(t, bytes.Replace(subscription(criteria, mailbox), []byte(`"reason"`), with, 1)))
	}
	for i, c := range []struct {
		at           time.Time
		told, status string
	}{{end.Add(-time.Microsecond), "A B", "active"}, {end, "", "off"}} {
		s.time = c.at
		s.load(t, "", patient(number, "LS1 6AE", fmt.Sprint("Y2", i), "U"))
		if got := mailboxes(s.told(t, 2)); got != c.told {
			t.Errorf("%s: %q, want %q", c.status, got, c.told)
		}
		for _, id := range ids {
			if a, err := events.ReadSubscription(s, id, caller, c.at, neverWithheld); err != nil || gjson.GetBytes(a.Body, "status").String() != c.status {
				t.Errorf("%s %v, want %s", a.Body, err, c.status)
			}
		}
	}
}

// An end at the Unix epoch is not mistaken for no end.
func TestEndOf1970(t *testing.T) {
	s := newShelf()
	id := s.keep(t, bytes.Replace(subscription(explicit+"pds-change-of-gp-1", "A"), []byte(`"reason"`), []byte(`"end":"1970-01-01T00:00:00Z","reason"`), 1))
	if a, err := events.ReadSubscription(s, id, caller, s.time, neverWithheld); err != nil || gjson.GetBytes(a.Body, "status").String() != "off" {
		t.Errorf("%s %v", a.Body, err)
	}
}

// A birth is relayed to the mother's shard, and each mailbox gets one copy. Without her NHS number, only generic
// subscriptions match.
func TestBirth(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS9 9AA", "Y1", "U"))
	s.subscribe(t, explicit+"pds-birth-notification-1", "A")
	s.subscribe(t, generic("GP_GP_GP", "Y1", "pds-birth-notification-1"), "A")
	s.subscribe(t, generic("COUNTRYCODE", "W92000004", "pds-birth-notification-1"), "WALES")
	baby := strings.Replace(patient(otherNumber, "CF10 1AA", "", "U"), "1980-06-02", "2025-06-01", 1)
	s.load(t, "", baby)
	detail, _ := json.Marshal(fact.Notification{WeightGrams: "3552", Gestation: "38", Births: "1", Stillbirth: "1", Abnormality: "N", Place: "RR8"})
	born := func(mother string) {
		f := fact.Fact{Kind: fact.Birth, Subject: otherNumber, Version: 1, Related: mother, Detail: detail}
		s.apply(t, record.Mutation{Subject: otherNumber, Events: []record.Event{f.Event()}})
	}
	born(number)
	relayed := s.told(t, 1)
	if len(relayed) != 1 || relayed[0].Relay == nil || relayed[0].Relay.Subject != number {
		t.Fatalf("%+v", relayed)
	}
	body, err := relayed[0].Encode()
	if err != nil || len(body) > 64<<10 {
		t.Fatal(len(body), err)
	}
	n, err := events.DecodeNotice(body)
	if err != nil {
		t.Fatal(err)
	}
	s.apply(t, record.Mutation{Subject: number, Events: []record.Event{n.Relay.Event()}})
	reported := s.told(t, 1)
	if got := mailboxes(reported); got != "A WALES" {
		t.Fatal(got)
	}
	birth := jsonOf(t, reported[0])
	checkKinds(t, birth, "MessageHeader Communication Patient RelatedPerson Patient EpisodeOfCare Organization EpisodeOfCare Organization "+
		"Observation Observation Observation Observation Observation HealthcareService")
	if got := gjson.GetBytes(birth, "entry.0.resource.extension.0.extension.0.valueIdentifier.value").Str; got != number {
		t.Error("routing demographics are the mother's, not", got)
	}
	born("")
	if got := mailboxes(s.told(t, 1)); got != "WALES" {
		t.Error("without the mother's number:", got)
	}
}

// jsonOf converts an XML notification to JSON.
func jsonOf(t *testing.T, n events.Notice) []byte {
	t.Helper()
	message, err := xml.STU3.Parse(n.Body)
	if err != nil || n.ContentType != events.FormatXML {
		t.Fatalf("%s: %v", n.ContentType, err)
	}
	return message.JSON()
}

func checkKinds(t *testing.T, body []byte, want string) {
	t.Helper()
	if _, err := fhir.ParseJSON(body); err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for _, kind := range gjson.GetBytes(body, "entry.#.resource.resourceType").Array() {
		kinds = append(kinds, kind.Str)
	}
	if got := strings.Join(kinds, " "); got != want {
		t.Errorf("resources\n%s\nwant\n%s", got, want)
	}
	urls := gjson.GetBytes(body, "entry.#.fullUrl").Array()
	seen := map[string]bool{}
	for _, u := range urls {
		if seen[u.Str] {
			t.Error("two entries of one id")
		}
		seen[u.Str] = true
	}
	for _, reference := range references(gjson.ParseBytes(body)) {
		if strings.HasPrefix(reference, "urn:uuid:") && !seen[reference] {
			t.Error("a reference leads nowhere:", reference)
		}
	}
}

func references(v gjson.Result) (all []string) {
	v.ForEach(func(key, value gjson.Result) bool {
		if key.Str == "reference" {
			all = append(all, value.Str)
		}
		if value.IsObject() || value.IsArray() {
			all = append(all, references(value)...)
		}
		return true
	})
	return all
}

// Each message has the resources of its published example.
func TestMessages(t *testing.T) {
	for event, c := range map[string]struct{ changed, workflow, want string }{
		"pds-change-of-gp-1":      {patient(number, "LS1 6AE", "Y2", "U"), "CHANGEOFGP_1", "MessageHeader HealthcareService Communication Patient Organization EpisodeOfCare Organization"},
		"pds-change-of-address-1": {patient(number, "LS2 6AE", "Y1", "U"), "CHANGEOFADDRESS_1", "MessageHeader HealthcareService Communication Patient"},
		"pds-record-change-1":     {patient(number, "LS2 6AE", "Y1", "U"), "PDSRECORDCHANGE_1", "MessageHeader Patient Provenance"},
		"pds-death-notification-1": {strings.Replace(patient(number, "LS1 6AE", "Y1", "U"), `"gender"`, `"deceasedDateTime":"2024-01-05","gender"`, 1),
			"DEATHNOTIFICATION_1", "MessageHeader Communication Patient Organization HealthcareService"},
	} {
		s := newShelf()
		s.load(t, "", patient(number, "LS1 6AE", "Y1", "U"))
		s.subscribe(t, explicit+event, "A")
		s.load(t, "", c.changed)
		reported := s.told(t, len(s.events))
		if len(reported) != 1 {
			t.Errorf("%s: %d notices", event, len(reported))
			continue
		}
		message := jsonOf(t, reported[0])
		checkKinds(t, message, c.want)
		header := gjson.GetBytes(message, "entry.0.resource")
		if header.Get("event.code").Str != event || header.Get("meta.versionId").Str != "2" || reported[0].Workflow != c.workflow {
			t.Errorf("%s: %s %s", event, header.Get("event.code"), header.Get("meta.versionId"))
		}
	}
}

// The index agrees with a linear search as subscriptions change, and its order is the same on every node.
func TestIndexAgainstAll(t *testing.T) {
	s := newShelf()
	var ids []string
	practices := []string{"Y1", "Y2", "Y3"}
	for i := range 300 {
		id := s.subscribe(t, generic("GP_GP_GP", practices[i%3], "pds-change-of-gp-1"), fmt.Sprintf("M%d", i))
		ids = append(ids, id)
		if i%5 == 4 {
			d, err := s.try(func(tx *txn.Tx) (fhir.Response, error) {
				return events.Unsubscribe(tx, ids[i/2], caller, record.RequestID{})
			})
			if err == nil {
				s.apply(t, d)
			}
		}
	}
	var want []string
	for rec := range s.Scan(events.RegistrySubject, record.Subscriptions) {
		var kept events.Subscription
		if err := json.Unmarshal(rec.Body, &kept); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(kept.Criteria, "identifier=Y2") {
			want = append(want, kept.Endpoint)
		}
	}
	slices.Sort(want)
	s.load(t, "", patient(number, "LS1 6AE", "Y1", "U"))
	s.load(t, "", patient(number, "LS1 6AE", "Y2", "U"))
	if got := mailboxes(s.told(t, len(s.events))); got != strings.Join(want, " ") || len(want) < 20 {
		t.Errorf("%d wanted\n%s\n%s", len(want), want, got)
	}
	reported := s.told(t, len(s.events))
	s.book.Index.Reset()
	for rec := range s.Scan(events.RegistrySubject, record.Subscriptions) {
		s.book.Index.Put(rec.Key, rec.Body)
	}
	if !reflect.DeepEqual(s.told(t, len(s.events)), reported) {
		t.Error("in another order")
	}
	for _, id := range ids {
		if d, err := s.try(func(tx *txn.Tx) (fhir.Response, error) {
			return events.Unsubscribe(tx, id, caller, record.RequestID{})
		}); err == nil {
			s.apply(t, d)
		}
	}
	if s.book.Index.Len() != 0 {
		t.Error("what is gone is still there")
	}
}

// An explicit subscription's ID is marked as such, and hashes to the patient's slot.
func TestPersonalID(t *testing.T) {
	s := newShelf()
	for range 20 {
		id := s.subscribe(t, explicit+"pds-change-of-gp-1", "A")
		if !events.IsExplicitID(id) || events.SubjectOf(id).Slot() != record.Subject(number).Slot() || strings.Contains(id, number) {
			t.Error(id)
		}
		if upper := strings.ToUpper(id); !events.IsExplicitID(upper) || events.SubjectOf(upper) != events.SubjectOf(id) {
			t.Errorf("%s is looked for elsewhere in capitals", id)
		}
	}
	if id, _ := events.NewOrganisationID(s.drawn); events.IsExplicitID(id) || events.SubjectOf(id) != events.RegistrySubject {
		t.Error(id)
	}
}

// BenchmarkMatch matches an event against 28,000 generic subscriptions and an explicit one.
func BenchmarkMatch(b *testing.B) {
	for _, matching := range []int{0, 1, 10} {
		b.Run(fmt.Sprintf("of=28000/matching=%d", matching), func(b *testing.B) {
			s := newShelf()
			s.load(b, "", patient(number, "LS1 6AE", "Y1", "U"))
			for i := range 28_000 {
				practice := fmt.Sprintf("P%d", i)
				if i < matching {
					practice = "Y2"
				}
				body, err := json.Marshal(events.Subscription{ID: fmt.Sprint(i), Service: events.Messages, Owner: "A", Criteria: generic("GP_GP_GP", practice, "pds-change-of-gp-1"), Endpoint: fmt.Sprintf("M%d", i)})
				if err != nil {
					b.Fatal(err)
				}
				s.book.Index.Put(record.Key{Subject: events.RegistrySubject, Table: record.Subscriptions, Rest: fmt.Sprint(i)}, body)
			}
			s.load(b, "", patient(number, "LS1 6AE", "Y2", "U"))
			event := s.events[len(s.events)-2]
			b.ReportAllocs()
			for b.Loop() {
				notices, err := s.book.Match(s, event)
				if err != nil || len(notices) != matching {
					b.Fatal(len(notices), err)
				}
			}
		})
	}
}

// Withdrawing an event stops delivery to existing subscriptions. Other stages and versions are unaffected.
func TestWithdrawnEventIsNotDelivered(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS1 6AE", "Y1", "U"))
	s.subscribe(t, explicit+"pds-change-of-gp-1", "PERSONAL")
	s.subscribe(t, generic("GP_GP_GP", "Y2", "pds-change-of-gp-1"), "GENERIC")
	s.subscribe(t, generic("GP_GP_GP", "Y2", "pds-change-of-gp-2"), "SECOND")
	s.load(t, "", patient(number, "LS1 6AE", "Y2", "U"))
	for _, c := range []struct {
		stage events.Lifecycle
		want  string
	}{{events.Deprecated, "GENERIC PERSONAL SECOND"}, {events.NoLongerSupported, "GENERIC PERSONAL SECOND"}, {events.Withdrawn, "SECOND"}, {events.Active, "GENERIC PERSONAL SECOND"}} {
		m, err := txn.Run(s, "", func(tx *txn.Tx) error { return events.SetStage(tx, "pds-change-of-gp-1", c.stage) })
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
		if got := mailboxes(s.told(t, len(s.events))); got != c.want {
			t.Errorf("%s: %q, want %q", c.stage, got, c.want)
		}
	}
}

// The mailbox must exist and belong to the contact.
func TestOwner(t *testing.T) {
	q, err := events.ParseRequest(subscription(explicit+"pds-change-of-gp-1", "A83008OT001"), caller)
	if err != nil || q.Mailbox() != "A83008OT001" {
		t.Fatal(q.Mailbox(), err)
	}
	for owner, want := range map[string]string{
		"A83008": "<nil>",
		"X26":    "400 contact must be the organisation that owns the mailbox of channel.endpoint",
		"":       "400 channel.endpoint must be a registered MESH mailbox",
	} {
		if got := issueOf(q.CheckOwner(owner)); got != want {
			t.Errorf("%s: %s", owner, got)
		}
	}
}

// hearing is a valid message to publish.
const hearing = `{"resourceType":"Bundle","type":"message","entry":[{"resource":{"resourceType":"MessageHeader","id":"m","meta":{"lastUpdated":"2025-01-01T00:00:00Z"},"extension":[` +
	`{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-RoutingDemographics-1","extension":[{"url":"nhsNumber","valueIdentifier":{"value":"` + number + `"}},{"url":"name","valueHumanName":{"family":"Q"}},{"url":"birthDateTime","valueDateTime":"1980-02-03"}]},` +
	`{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-MessageEventType-1","valueCodeableConcept":{"coding":[{"code":"new"}]}}],` +
	`"event":{"code":"newborn-hearing-1"},"source":{"contact":{},"endpoint":"urn:nhs:addressing:asid:200000000115"},"responsible":{},"focus":[{}]}},{"resource":{"resourceType":"Patient"}}]}`

func TestCheckInteraction(t *testing.T) {
	p, err := events.ParseMessage([]byte(hearing), caller)
	if err != nil {
		t.Fatal(issueOf(err))
	}
	for event, want := range map[string]bool{
		"newborn-hearing-1": true, "NewbornHearing": true, "newborn-hearing": true, "NewbornHearing-1": true,
		"newborn-hearing-2": false, "vaccinations-1": false, "Vaccinations": false, "Newborn": false, "": false,
	} {
		if err := p.CheckInteraction("urn:nhs:names:services:events:" + event + ".Write"); (err == nil) != want {
			t.Errorf("%q: %s", event, issueOf(err))
		}
	}
}
