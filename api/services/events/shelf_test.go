package events_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/api/services/events"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// shelf is a fake shard that updates the mirrors and collects events.
type shelf struct {
	*recordtest.FakeShard
	events []events.Event
	time   time.Time
	book   *events.Registry
	drawn  *rand.ChaCha8

	abandoned []events.Abandoned
}

func newShelf() *shelf {
	return &shelf{FakeShard: recordtest.New(), time: time.Date(2025, 6, 1, 12, 0, 0, 0, time.UTC),
		book:  &events.Registry{Index: events.NewIndex(), Areas: events.NewAreas(), Stages: &events.StageCache{}},
		drawn: rand.NewChaCha8([32]byte{})}
}

// apply applies a mutation and updates the mirrors.
func (s *shelf) apply(t testing.TB, m record.Mutation) {
	t.Helper()
	m.Time = s.time.UnixMicro()
	s.MustApply(t, m)
	for _, w := range m.Writes {
		body := w.Body
		if w.Version == 0 {
			body = nil
		}
		switch w.Key.Table {
		case record.Subscriptions:
			s.book.Index.Put(w.Key, body)
		case record.Areas:
			s.book.Areas.Put(w.Key, body)
		case record.EventStages:
			s.book.Stages.Put(w.Key, body)
		}
	}
	for i, e := range m.Events {
		s.events = append(s.events, events.Event{Event: e, ID: fmt.Sprintf("%d/%d", s.Index, i), Index: s.Index, Time: m.Time})
	}
}

// told returns the notifications of the last n events.
func (s *shelf) told(t testing.TB, n int) (all []events.Notice) {
	t.Helper()
	for _, e := range s.events[len(s.events)-n:] {
		notices, err := s.book.Match(s, e)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, notices...)
	}
	return all
}

// load replaces a patient and emits the resulting events.
func (s *shelf) load(t testing.TB, pds, patient string) {
	t.Helper()
	seed, err := demographics.ParseSeed([]byte(`{"resource":` + patient + `,"pds":{"announce":true` + pds + `}}`))
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := txn.Run(s, seed.Subject(), seed.Put)
	if err != nil {
		t.Fatal(err)
	}
	s.apply(t, loaded)
}

const number, otherNumber = "9995000008", "9995000407"

func patient(number, postcode, practice, security string) string {
	return `{"resourceType":"Patient","id":"` + number + `","meta":{"security":[{"code":"` + security + `"}]},"name":[{"id":"a","use":"usual","family":"Quill","given":["Maud"]}],` +
		`"gender":"female","birthDate":"1980-06-02","address":[{"id":"b","use":"home","line":["1 A ST"],"postalCode":"` + postcode + `"}],` +
		`"generalPractitioner":[{"id":"c","type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"` + practice + `"}}]}`
}

var caller = access.Caller{Mode: access.Application, Application: "app", Organisation: "A83008"}

const explicit = "/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|" + number + "&MessageHeader.event="

func generic(rule, organisation, event string) string {
	return "/Bundle?type=message&serviceType=GP&subscriptionRuleType=" + rule + "&Organization.identifier=" + organisation + "&MessageHeader.event=" + event
}

func subscription(criteria, mailbox string) []byte {
	return []byte(`{"resourceType":"Subscription","status":"requested","contact":[{"system":"url","value":"https://directory.spineservices.nhs.uk/STU3/Organization/A83008","use":"work"}],` +
		`"reason":"Direct care","criteria":"` + criteria + `","channel":{"type":"message","endpoint":"` + mailbox + `"}}`)
}

// subscribe creates a message subscription and returns its ID.
func (s *shelf) subscribe(t testing.TB, criteria, mailbox string) string {
	t.Helper()
	return s.keep(t, subscription(criteria, mailbox))
}

func (s *shelf) keep(t testing.TB, resource []byte) string {
	t.Helper()
	q, err := events.ParseRequest(resource, caller)
	if err != nil {
		t.Fatal(err)
	}
	id, err := q.NewID(s.drawn)
	if err != nil {
		t.Fatal(err)
	}
	d, err := s.try(func(tx *txn.Tx) (fhir.Response, error) {
		return events.Subscribe(tx, q, id, "/nems/STU3", record.RequestID{}, nil, s.time)
	})
	if err != nil {
		t.Fatal(err)
	}
	s.apply(t, d)
	return id
}

func mailboxes(notices []events.Notice) string {
	var names []string
	for _, n := range notices {
		names = append(names, n.Mailbox)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func issueOf(err error) string {
	if i, ok := err.(*fhir.Issue); ok {
		return fmt.Sprint(i.Status, " ", i.Diagnostics)
	}
	return fmt.Sprint(err)
}

// try returns the mutation of a request, without applying it.
func (s *shelf) try(fn func(*txn.Tx) (fhir.Response, error)) (record.Mutation, error) {
	tx := txn.Begin(s, "")
	_, err := fn(tx)
	return tx.End(err)
}

// update runs and applies a transaction that cannot fail.
func (s *shelf) update(t testing.TB, fn func(*txn.Tx)) {
	t.Helper()
	tx := txn.Begin(s, "")
	fn(tx)
	s.apply(t, *tx.Pending())
}
