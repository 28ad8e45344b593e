package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// Only the nominated pharmacy receives a restricted patient's full order, whatever another pharmacy's message claims. A
// redacted order also omits the signature, which covers the address.
func TestOrdersOfRestrictedPeople(t *testing.T) {
	t.Parallel()
	const nominated, other = "VNE51", "VNFKT"
	for _, c := range []struct {
		code, token, message string
		whole                bool
	}{
		{"U", other, other, true}, {"R", other, other, false}, {"V", other, other, false},
		{"R", nominated, nominated, true}, {"V", nominated, nominated, true}, {"R", other, nominated, false}, {"R", nominated, other, false},
	} {
		r, ask := prescriptionRig(t)
		order := prescriptionMessage(t, "order.json")
		if named := gjson.Get(order, `entry.#(resource.resourceType=="MedicationRequest").resource.dispenseRequest.performer.identifier.value`).String(); named != nominated {
			t.Fatalf("the order is nominated to %q", named)
		}
		if status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", order); status != http.StatusOK {
			t.Fatal(status, resp)
		}
		r.put(t, patientWithLocation("9995000008", c.code, "Twitchett"))
		caller, _ := access.PersonaCaller("user:dispenser")
		caller.Organisation = c.token
		r.tokens[access.TokenID("pharmacist")] = caller
		release := strings.ReplaceAll(prescriptionMessage(t, "release.json"), `"`+nominated+`"`, `"`+c.message+`"`)
		status, _, resp := ask("pharmacist", http.MethodPost, prescriptionBase+"/Task/$release", release)
		address, signature := strings.Contains(resp, "KT11 2QY"), strings.Contains(resp, "c2lnbmF0dXJl")
		if status != http.StatusOK || address != c.whole || signature != c.whole || !strings.Contains(resp, "Amoxicillin") {
			t.Errorf("%+v: %d, address %v, signature %v", c, status, address, signature)
		}
	}
}

// A selection without kinds returns every kind that the token covers.
func TestLocatorWithATokenForOneService(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	(&rig{cluster: r.cluster}).put(t, patientWithLocation(someone, "U", "Zettler"))
	client := vertebrav1.NewLocatorClient((&rig{edge: r.edge}).dial(t))
	for api, want := range map[string]vertebrav1.Kind{"summary-care-record": vertebrav1.Kind_KIND_SUMMARY, "record-locator": vertebrav1.Kind_KIND_POINTERS, "x": 0} {
		token := r.tokenOf(t, callerOf(access.Application, apiScopes[access.Application]+api))
		resp, err := client.Get(requestContext(t, "authorization", "Bearer "+token), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: someone}})
		if records := resp.GetHeld().GetRecords(); (err == nil) != (want != 0) || err == nil && (len(records) != 1 || records[0].GetKind() != want) {
			t.Errorf("%s: %v %v", api, records, err)
		}
	}
}
