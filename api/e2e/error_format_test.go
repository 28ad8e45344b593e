package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"vertebra/api/server/edge"
)

// Errors raised before routing, such as an oversized path or body, use the error format of the service that owns the
// path.
func TestEarlyErrorsUseServiceFormat(t *testing.T) {
	t.Parallel()
	server := newRig(t, edge.Limits{BodyBytes: 1000}).serve(t)
	for prefix, want := range map[string]struct{ kind, member, system string }{
		"/messageexchange/X26ABC1/inbox":                     {"application/json", "errorDescription", ""},
		"/multicast-notification-service/subscriptions":      {"application/json", "errors", ""},
		"/nems/STU3/Subscription":                            {"application/fhir+json", "resourceType", ""},
		"/personal-demographics/FHIR/R4/Patient":             {"application/fhir+json", "resourceType", "https://fhir.nhs.uk/R4/CodeSystem/Spine-ErrorOrWarningCode"},
		"/summary-care-record/FHIR/R4/DocumentReference":     {"application/fhir+json", "resourceType", ""},
		"/electronic-prescriptions/FHIR/R4/$process-message": {"application/fhir+json", "resourceType", ""},
	} {
		for _, attempt := range []struct {
			method, path, body string
			header             http.Header
			status             int
		}{
			{"GET", prefix + "?" + strings.Repeat("a", 9000), "", nil, 414},
			{"GET", prefix + "?%zz", "", nil, 400},
			{"GET", prefix + "/a%2fb", "", nil, 400},
			{"POST", prefix, strings.Repeat("a", 1001), nil, 413},
			{"POST", prefix, "{}", http.Header{"Content-Encoding": {"gzip"}}, 415},
		} {
			if strings.HasPrefix(prefix, "/messageexchange") && attempt.method == "POST" {
				continue // this service authenticates before it reads the body
			}
			r, err := http.NewRequestWithContext(t.Context(), attempt.method, server.URL+attempt.path, strings.NewReader(attempt.body))
			if err != nil {
				t.Fatal(err)
			}
			for name, values := range attempt.header {
				r.Header[name] = values
			}
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			text, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			var body map[string]any
			if err := json.Unmarshal(text, &body); err != nil {
				t.Fatalf("%s: %v: %s", attempt.path[:40], err, text)
			}
			kind := resp.Header.Get("Content-Type")
			if _, has := body[want.member]; !has || !strings.HasPrefix(kind, want.kind) || resp.StatusCode != attempt.status || !strings.Contains(string(text), want.system) {
				t.Errorf("%s %.60s: %d %s: %s", attempt.method, attempt.path, resp.StatusCode, kind, text)
			}
		}
	}
}
