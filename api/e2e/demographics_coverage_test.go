package e2e

import (
	"net/http"
	"strings"
	"testing"

	"vertebra/api/framework/access"
)

// A retry gets the original response and writes nothing, even if the NHS number has since been merged or invalidated.
func TestARepeatedCoverageIsNotWrittenAgain(t *testing.T) {
	t.Parallel()
	const coverage = `{"resourceType":"Coverage","status":"active","subscriber":{"identifier":{"value":"` + self + `"}},"beneficiary":{"identifier":{"value":"1"}},
		"identifier":[{"value":"2"}],"payor":[{"identifier":{"value":"3"}}],"period":{"end":"2030-12-31"}}`
	for _, since := range []string{`{}`, `{"supersededBy":"` + someone + `"}`, `{"invalidated":true}`} {
		r := newRulesRig(t)
		people := &rig{cluster: r.cluster}
		people.put(t, patientWithLocation(self, "U", "Quincey"), patientWithLocation(someone, "U", "Quincey"))
		patient, other := callerOf(access.Patient, apiScopes[access.Patient]+"personal-demographics-service"), callerOf(access.Patient, apiScopes[access.Patient]+"personal-demographics-service")
		other.Patient = someone
		ask := func(caller access.Caller, method, path, body string) (int, string, string) {
			status, header, resp := doURL(t, method, r.base+pds+path, body, "Authorization", "Bearer "+r.tokenOf(t, caller), "Content-Type", "application/json", "If-Match", `W/"1"`)
			return status, header.Get("ETag"), resp
		}
		status, version, first := ask(patient, http.MethodPost, "/Coverage", coverage)
		if status != http.StatusCreated {
			t.Fatal(status, first)
		}
		people.put(t, strings.TrimSuffix(strings.Replace(patientWithLocation(self, "U", "Quincey"), `"versionId":"1",`, "", 1), "}")+`,"pds":`+since+`}`)
		if again, sameVersion, resp := ask(patient, http.MethodPost, "/Coverage", coverage); again != status || sameVersion != version {
			t.Errorf("%s: %d %s, first %d %s: %s", since, again, sameVersion, status, version, resp)
		}
		if _, _, resp := ask(other, http.MethodGet, "/Coverage?subscriber:identifier="+someone, ""); !strings.Contains(resp, `"total":0`) {
			t.Errorf("%s: written for the other: %s", since, resp)
		}
	}
}
