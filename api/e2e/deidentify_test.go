package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
)

// A request produces one audit entry that names each patient once, however often the request repeats them.
func TestPatientsAreAuditedOnce(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	if status, body := r.operate(t, "POST", "domains", `{"domain":"dars-0001"}`); status != 200 {
		t.Fatal(status, body)
	}
	written.entries = nil
	r.tokens[access.TokenID("app:deid")], _ = access.PersonaCaller("app:deid")
	var people, values []string
	for n := range 100 {
		if number, ok := fhir.NumberFor(fmt.Sprintf("9990%05d", n)); ok {
			people, values = append(people, string(number)), append(values, string(number), string(number))
		}
	}
	body, err := json.Marshal(map[string]any{"domain": "dars-0001", "type": "nhs-number", "purpose": "research", "values": append(values, people...)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := vertebrav1.NewDeidentifyClient(r.dial(t)).Pseudonymise(requestContext(t, "authorization", "Bearer app:deid"),
		&vertebrav1.PseudonymiseRequest{Body: &httpbody.HttpBody{ContentType: "application/json", Data: body}}); err != nil {
		t.Fatal(err)
	}
	var noted []string
	for _, subject := range written.entries[0].Subjects {
		noted = append(noted, string(subject))
	}
	slices.Sort(noted) // the look-ups are concurrent
	slices.Sort(people)
	if len(written.entries) != 1 || !slices.Equal(noted, people) {
		t.Errorf("%d entries, %d people of %d", len(written.entries), len(noted), len(people))
	}
}
