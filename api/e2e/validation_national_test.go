package e2e

import (
	"net/http/httptest"
	"strings"
	"testing"

	"vertebra/api/fhir/validate"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
)

const ownDocuments = producerPath + "/DocumentReference"

func TestNationalRulesWarnUnlessEnforced(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const path = "validation/overrides"
		r := newClinicalRig(t)
		r.await("the cluster's version", func() bool { return r.Writes(versions.Newest) })
		override := func(status int, lists string) string {
			t.Helper()
			return r.overrides(status, "POST", path, `{"application":"sandbox",`+lists+`}`).Get("[rules,enforce]").Raw
		}
		warns := func(w *httptest.ResponseRecorder, status int, want string) {
			t.Helper()
			if got := w.Header().Get(validate.WarningHeader); w.Code != status || !strings.Contains(got, want) {
				t.Errorf("got %d with the warning %q, want %d with %s: %s", w.Code, got, status, want, w.Body)
			}
		}
		pointer := ownPointer(self, "content.0.attachment.contentType", `"image/png"`)
		order := withJSON(prescriptionMessage(t, "order.json"), "entry.1.resource.medicationCodeableConcept.coding.0.system", `"urn:local"`)
		const field, medicine = "content[0].attachment.contentType", "MedicationRequest.medicationCodeableConcept"
		operations := []string{"/$validate", "/$prepare", "/$process-message"}

		warns(r.send("user:clinician", "POST", ownDocuments, pointer), 201, `pointer-content-type="`+field+`"`)
		for _, operation := range operations {
			warns(r.send("user:prescriber", "POST", eps+operation, order), 200, `order-medicine-code="`+medicine+`"`)
		}
		r.expect(r.send("user:prescriber", "POST", eps+"/$validate", order), 200, "issue.0.severity", "information",
			`issue.#(diagnostics%"*order-medicine-code*").[severity,code,expression]`, `["warning","business-rule",["`+medicine+`"]]`)

		for _, lists := range []string{`"enforce":["date"]`, `"enforce":["code-case"]`, `"enforce":["validity-ended"]`,
			`"rules":["pointer-format"]`} {
			override(400, lists)
		}
		override(200, `"rules":["code-case"]`)
		override(200, `"enforce":["pointer-author"]`)
		if got := override(200, `"enforce":["pointer-content-type","order-medicine-code"]`); got !=
			`[["code-case"],["pointer-content-type","order-medicine-code"]]` {
			t.Errorf("the override is %s", got)
		}
		override(200, `"rules":["white-space"]`)
		r.expect(r.send("user:clinician", "POST", ownDocuments, pointer), 400, "issue.#.expression.0", `["`+field+`"]`)
		r.expect(r.pointers(self), 200, "total", "1")
		for _, operation := range operations {
			outcome := r.expect(r.send("user:prescriber", "POST", "/fhir-prescribing/FHIR/R4"+operation, order), 400,
				"issue.0.expression.0", medicine, "issue.0.details.coding.0.code", "INVALID_VALUE")
			if outcome.Get("meta.lastUpdated").Time().IsZero() {
				t.Errorf("the error has no time: %s", outcome.Raw)
			}
		}
		faults := r.overrides(200, "GET", "validation/faults", "")
		for rule, want := range map[string]string{"pointer-content-type": "[1,1,true]", "order-medicine-code": "[3,4,true]"} {
			if got := faults.Get(`faults.#(rule=="` + rule + `").[rejected,warned,national]`).Raw; got != want {
				t.Errorf("%s: counted %s, want %s", rule, got, want)
			}
		}

		r.overrides(200, "DELETE", path+"?application=sandbox", "")
		warns(r.send("user:clinician", "POST", ownDocuments, pointer), 201, "pointer-content-type")
	})
}

func TestAClinicalSummaryIsAKnownType(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newClinicalRig(t)
		pointer := ownPointer(self, "type.coding.0.code", `"887181000000106"`, "category.0.coding.0.code", `"716931000000107"`,
			"category.0.coding.0.display", `"Record headings"`)
		r.expect(r.send("user:clinician", "POST", ownDocuments, pointer), 201)
	})
}
