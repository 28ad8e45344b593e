package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/audit"
	"vertebra/api/server/edge"
)

func TestAuditEntryNamesTheKindsRead(t *testing.T) {
	t.Parallel()
	log := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, log)
	r.load(t, "testdata/people.ndjson")
	locator := vertebrav1.NewLocatorClient(r.dial(t))
	const patient, related = vertebrav1.Kind_KIND_PATIENT, vertebrav1.Kind_KIND_RELATED_PERSONS
	selection := func(number string, kinds ...vertebrav1.Kind) *vertebrav1.Selection {
		return &vertebrav1.Selection{NhsNumber: number, Kinds: kinds}
	}
	check := func(name string, want ...string) {
		t.Helper()
		var got []string
		for _, e := range log.entries {
			event, err := audit.AppendEvent(nil, &audit.Record{Entry: e})
			if err != nil {
				t.Fatal(err)
			}
			kinds := gjson.GetBytes(event, `entity.#(name=="records").detail.#.valueString`).Array()
			numbers := gjson.GetBytes(event, "entity.#.what.identifier.value").Array()
			got = append(got, fmt.Sprint(numbers, kinds))
		}
		log.take()
		if !slices.Equal(got, want) {
			t.Errorf("%s: entries %q, want %q", name, got, want)
		}
	}
	log.take()

	_, _ = locator.Get(t.Context(), &vertebrav1.GetRequest{Selection: selection("9000000009", related, patient)})
	check("named kinds", "[9000000009] [KIND_PATIENT KIND_RELATED_PERSONS]")

	all, err := locator.Get(t.Context(), &vertebrav1.GetRequest{Selection: selection("9000000009")})
	var returned []vertebrav1.Kind
	for _, record := range all.GetHeld().GetRecords() {
		returned = append(returned, record.GetKind())
	}
	slices.Sort(returned)
	if err != nil || len(returned) < 2 {
		t.Fatalf("all kinds: %v, %v", returned, err)
	}
	check("all kinds", fmt.Sprint("[9000000009] ", returned))

	rejected := requestContext(t, "authorization", "Bearer !")
	_, _ = locator.Get(rejected, &vertebrav1.GetRequest{Selection: selection("9000000009", patient)})
	check("rejected request", "[9000000009] []")

	_, _ = locator.GetMany(t.Context(), &vertebrav1.GetManyRequest{Selections: []*vertebrav1.Selection{
		selection("9000000009", related), selection("9000000025", patient), selection("9000000009", patient),
	}})
	check("batch", "[9000000009] [KIND_RELATED_PERSONS]", "[9000000025 9000000009] [KIND_PATIENT]")
}
