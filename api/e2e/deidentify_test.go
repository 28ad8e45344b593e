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
	"vertebra/cluster/clustertest"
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

func TestOptOutsApplyUnlessTheDomainServesDirectCare(t *testing.T) {
	t.Parallel()
	clustertest.RunSimulated(t, "pseudonyms", func(t *testing.T) {
		s := newSpine(t)
		s.load(citizen(1, "U"), citizen(2, "U"))
		s.optOut(1)
		expectWithheld := func(kind, purpose string, withheld bool) {
			t.Helper()
			body := fmt.Sprintf(`{"domain":"dars-0001","type":%q,"purpose":%q,"values":[%q,%q]}`, kind, purpose, citizenNumber(1), citizenNumber(2))
			resp := s.ask("app:deid", "POST", "/de-id/v1/pseudonymise", body, "Content-Type", "application/json")
			if got := s.expect(resp, 200, "values.#", "2"); (got.Get("values.0").Raw == "null") != withheld || got.Get("values.1").Str == "" {
				t.Errorf("%s for %q: %s", kind, purpose, got.Raw)
			}
		}
		for _, purpose := range []string{"", "Asthma study", "direct care"} {
			expectWithheld("nhs-number", purpose, true)
		}
		expectWithheld("person-id", "", true)
		for _, step := range []struct {
			change   string
			withheld bool
		}{{`"directCare":true`, false}, {`"rotate":true`, false}, {`"directCare":false`, true}} {
			s.expect(s.adminJSON("POST", "domains", `{"domain":"dars-0001",`+step.change+`}`), 200)
			expectWithheld("nhs-number", "", step.withheld)
		}
		// An identified export has every patient, so it is not for research.
		s.expect(s.ask("app:bulk", "GET", bulkBase+"/$export?_purpose=research", ""), 403)
	})
}
