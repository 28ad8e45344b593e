package newborn

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const (
	child      = "9990000018"
	aboutChild = `"subject":{"reference":"child"},"code":{"text":"Hips"}`
	completed  = `"resourceType":"Procedure","status":"completed",`
)

// convert returns the results of an examination with one clinical resource, which has the given fields.
func convert(fields string) []json.RawMessage {
	bundle, err := fhir.ParseJSON([]byte(`{"entry":[{"resource":{"focus":[{"reference":"visit"}]}},
		{"fullUrl":"visit","resource":{"identifier":[{"value":"1"}],"period":{"start":"2025-03-04"}}},
		{"fullUrl":"mother","resource":{"resourceType":"Patient"}},{"fullUrl":"child","resource":{"resourceType":"Patient",
			"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"` + child + `"}]}},{"resource":{` + fields + `}}]}`))
	if err != nil {
		return nil
	}
	m, _ := readMessage(service.PublishedMessage{Event: "nipe-outcome-1", Person: child, Bundle: bundle})
	return m.screening(screenings.Key(child, m.name("app"))).Results
}

func TestConversion(t *testing.T) {
	const missing = `["unknown","invalid or too large"]`
	const facts = "[status,effectiveDateTime,valueCodeableConcept.text,valueQuantity.value,dataAbsentReason.text,bodySite.text]"
	for _, c := range []struct{ fields, want string }{
		{completed + aboutChild + `,"outcome":{"text":"Normal"},"bodySite":[{"text":"Left"}]`, `["final","2025-03-04","Normal","Left"]`},
		{completed + aboutChild + `,"notDone":true,"notDoneReason":{"text":"Declined"}`, `["cancelled","2025-03-04","Declined"]`},
		{`"resourceType":"Observation","status":"amended","effectiveDateTime":"2025-03-05","valueQuantity":{"value":3.50},` + aboutChild,
			`["amended","2025-03-05",3.50]`},
		{`"resourceType":"Procedure","status":"entered-in-error",` + aboutChild, ""},
		{completed + `"subject":{"reference":"mother"}`, ""},
		{completed + `"subject":{"reference":"Patient/9990000026"}`, ""},
		{completed + aboutChild + `,"outcome":{"text":"` + strings.Repeat("x", maxBytes) + `"}`, missing},
		{`"resourceType":"Observation","status":"odd",` + aboutChild + `}},{"resource":{` + completed + aboutChild,
			`["final","2025-03-04"]` + missing},
	} {
		got := ""
		for _, result := range convert(c.fields) {
			got += gjson.GetBytes(result, facts).Raw
		}
		if got != c.want {
			t.Errorf("%.200s: got %.200s, want %s", c.fields, got, c.want)
		}
	}
}

func FuzzConversion(f *testing.F) {
	f.Add(completed + aboutChild + `,"outcome":{"coding":[{"code":"1"}]},"bodySite":[{}]`)
	f.Fuzz(func(t *testing.T, fields string) {
		for _, result := range convert(fields) {
			if gjson.GetBytes(result, "subject.identifier.value").Str != child {
				t.Errorf("not a result of the child: %s", result)
			}
		}
	})
}

// store runs the transaction for a message, and returns the stored screening.
func store(t *testing.T, shard *recordtest.FakeShard, name string, s screening) screening {
	t.Helper()
	key := screenings.Key(child, name)
	rule := txn.Rule(child, func(tx *txn.Tx) error { return put(tx, key, s, record.RequestID{}) })
	if _, err := shard.Decide(child, record.RequestID{}, rule); err != nil {
		t.Fatal(err)
	}
	stored, _, err := screenings.Get(shard, key)
	if err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestTheLatestMessageWinsInAnyOrder(t *testing.T) {
	result := []json.RawMessage{[]byte("{}")}
	messages := []screening{{Updated: time.Unix(1, 0), Results: result}, {Updated: time.Unix(2, 0), Results: result},
		{Updated: time.Unix(2, 0), Withdrawn: true}, {Updated: time.Unix(3, 0), Results: result}}
	random := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		shard, latest, order := recordtest.New(), 0, random.Perm(len(messages))
		for _, i := range order {
			latest = max(latest, i)
			got, want := store(t, shard, "a", messages[i]), messages[latest]
			if !got.Updated.Equal(want.Updated) || len(got.Results) != len(want.Results) {
				t.Fatalf("after message %d of %v: got %v, want %v", i, order, got, want)
			}
		}
	}
}

func TestScreeningsAreLimited(t *testing.T) {
	shard := recordtest.New()
	for i := range maxScreenings + 1 {
		if got := store(t, shard, fmt.Sprint(i), screening{Updated: time.Unix(1, 0)}); got.Updated.IsZero() != (i == maxScreenings) {
			t.Fatalf("screening %d is stored as %v", i, got)
		}
	}
	for _, name := range []string{"a", "b"} {
		store(t, shard, name, screening{Updated: time.Unix(1, 0), Results: []json.RawMessage{[]byte("{}")}})
	}
	got, version, err := screenings.Get(shard, screenings.Key(child, overflowName))
	if err != nil || version != 1 || got.MaxResults != 1 || validate.JSON(schema.R4, got.Results[0]) != nil {
		t.Errorf("got %s at version %d (%v), want one valid notice", got.Results, version, err)
	}
	if !store(t, shard, "0", screening{Updated: time.Unix(2, 0), Withdrawn: true}).Withdrawn {
		t.Error("a withdrawal was ignored at the limit")
	}
}
