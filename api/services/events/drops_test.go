package events_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/fhirtest"
	"vertebra/api/fhir/xml"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// checkNoDrops checks that each value of a request changes what write returns.
func checkNoDrops(t *testing.T, name string, body []byte, write func(body []byte) ([]byte, error)) {
	t.Helper()
	request, err := fhir.ParseJSON(body)
	if err == nil {
		_, err = write(body)
	}
	if err != nil {
		t.Fatal(name, err)
	}
	drops := fhirtest.SilentDrops("", request, func(body []byte) (string, []string) {
		effect, err := write(body)
		if err != nil {
			return "rejected", nil
		}
		return string(effect), nil
	})
	if len(drops) > 0 {
		t.Errorf("%s: these fields have no effect: %v", name, drops)
	}
}

func TestNoFieldOfASubscriptionIsDroppedSilently(t *testing.T) {
	const id, more = "00000000-0000-4000-8000-000000000001", `"end":"2040-01-01T00:00:00Z","meta":{"profile":["https://example.org/p"]},`
	stored := func(subscribe func(*txn.Tx, *shelf) (fhir.Response, error)) (bodies []byte, err error) {
		s := newShelf()
		m, err := s.try(func(tx *txn.Tx) (fhir.Response, error) { return subscribe(tx, s) })
		for _, w := range m.Writes {
			bodies = append(bodies, w.Body...)
		}
		return bodies, err
	}
	messages := append([]byte("{"+more), subscription(explicit+"pds-change-of-gp-1", "A")[1:]...)
	checkNoDrops(t, "messages", messages, func(body []byte) ([]byte, error) {
		q, err := events.ParseRequest(body, caller)
		if err != nil {
			return nil, err
		}
		return stored(func(tx *txn.Tx, s *shelf) (fhir.Response, error) {
			return events.Subscribe(tx, q, id, "", record.RequestID{}, nil, s.time)
		})
	})
	signals := `{` + more + `"resourceType":"Subscription","status":"requested","reason":"care","criteria":"eventType=pds-change-of-gp-2",` +
		`"channel":{"type":"message","endpoint":"mesh://A?workflow_id=W","payload":"application/json","hydration":{"enabled":true}}}`
	checkNoDrops(t, "signals", []byte(signals), func(body []byte) ([]byte, error) {
		q, err := events.ParseSignalRequest(body, true)
		if err != nil {
			return nil, err
		}
		return stored(func(tx *txn.Tx, s *shelf) (fhir.Response, error) {
			return events.SubscribeSignals(tx, q, id, caller, record.RequestID{}, s.time)
		})
	})
}

// TestPublicMessagesArrive makes the same check for messages.
func TestNoFieldOfAnExampleSignalIsDroppedSilently(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(testenv.External(t, "examples", "services", "mns", "cloudevents"), "*.json"))
	if err != nil || len(files) == 0 {
		t.Fatal("no examples", err)
	}
	for _, file := range files {
		body, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		parse := events.ParseCloudEvent
		if !gjson.GetBytes(body, "specversion").Exists() {
			parse = events.ParseV1Signal
		}
		checkNoDrops(t, filepath.Base(file), body, func(body []byte) ([]byte, error) {
			signal, err := parse(body)
			return signal.JSON(), err
		})
	}
}

// Every detail of a birth notification reaches the subscribers, and so does the baby's death.
func TestABirthMessageHasEveryDetail(t *testing.T) {
	const at = "2025-06-01T04:12:00+01:00"
	message := func(detail []byte) ([]byte, error) {
		s := newShelf()
		s.subscribe(t, generic("COUNTRYCODE", "W92000004", "pds-birth-notification-1"), "WALES")
		s.load(t, "", strings.Replace(patient(otherNumber, "CF10 1AA", "", "U"), "1980-06-02", `2025-06-01","deceasedDateTime":"`+at, 1))
		born := fact.Fact{Kind: fact.Birth, Subject: otherNumber, Version: 1, Detail: detail}
		s.apply(t, record.Mutation{Subject: otherNumber, Events: []record.Event{born.Event()}})
		body, _ := arrived(t, s, s.told(t, 1)[0])
		bundle, err := xml.STU3.Parse([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		return bundle.JSON(), nil
	}
	detail, err := json.Marshal(fact.Notification{BirthTime: at, WeightGrams: "1850", Gestation: "33", Births: "1", Stillbirth: "2",
		Abnormality: "N", Ethnicity: "A", Authority: "RGS", Place: "RR8G5", PlaceName: "Delivery suite", NotifierName: "Ferrand"})
	if err != nil {
		t.Fatal(err)
	}
	checkNoDrops(t, "birth", detail, message)
	bundle, _ := message(detail)
	if got := gjson.GetBytes(bundle, `entry.#(resource.resourceType=="Patient").resource.deceasedDateTime`).Str; got != at {
		t.Errorf("the baby's time of death is %q in %s", got, bundle)
	}
}
