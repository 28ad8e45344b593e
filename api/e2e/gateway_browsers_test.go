package e2e

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/api/services/pointers"
)

// sendPreflight sends a CORS preflight request and returns the allowed headers.
func sendPreflight(t *testing.T, url, asked string) []string {
	t.Helper()
	status, header, _ := doURL(t, "OPTIONS", url, "", "Origin", "https://ward.example", "Access-Control-Request-Method", "GET", "Access-Control-Request-Headers", asked)
	if status != 200 || header.Get("Access-Control-Allow-Origin") != "*" || header.Get("Access-Control-Allow-Credentials") != "" ||
		!strings.Contains(header.Get("Access-Control-Expose-Headers"), "mex-messageid") {
		t.Errorf("%s: %d %v", url, status, header)
	}
	return strings.Split(header.Get("Access-Control-Allow-Headers"), ", ")
}

// A preflight request succeeds on every service path without a token, and allows the requested headers.
func TestPreflight(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	for _, path := range []string{"/personal-demographics/FHIR/R4/Patient/9000000009", producerPath + "/DocumentReference", "/clinical-prescription-tracker/RequestGroup",
		"/messageexchange/X26ABC1/inbox", "/oauth2/token", "/oauth2/userinfo", "/personal-demographics/FHIR/R4/nowhere"} {
		allowed := sendPreflight(t, r.base+path, "NHSD-Organization-UUID,traceparent ,mex-to, bad name, x:y,nhsd-access-mode")
		for name, want := range map[string]bool{"nhsd-organization-uuid": true, "traceparent": true, "mex-to": true, "authorization": true, "x-sync-wait": true,
			"nhsd-access-mode": true, "bad name": false, "x:y": false, "": false} {
			if slices.Contains(allowed, name) != want {
				t.Errorf("%s allows %q: %v", path, name, !want)
			}
		}
	}
	if status, _, _ := doURL(t, "OPTIONS", r.base+"/elsewhere", "", "Origin", "https://ward.example", "Access-Control-Request-Method", "GET"); status != 404 {
		t.Error("outside of every service:", status)
	}
}

// CORS must not allow any header that the node trusts from a gateway.
func TestCORSDeniesGatewayHeaders(t *testing.T) {
	t.Parallel()
	edge := newEdge(t, api.Config{Cluster: &apitest.Cluster{}, Access: access.Gateway{}, Random: &counter{}})
	services := handlerOf(t, edge)
	server := httptest.NewServer(services)
	defer server.Close()
	var believed []string
	read := access.Headers(func(name string) (string, bool) {
		if name = strings.ToLower(name); name != "x-request-id" && name != "nhsd-correlation-id" {
			believed = append(believed, name)
			return "", false
		}
		return "1", true
	})
	_, _ = access.Gateway{}.Identify(t.Context(), read)
	_, _ = pointers.ParseRequester(read)
	believed = append(believed, "nhsd-client-rp-details", "nhsd-end-user-organisation", "nhsd-asid")
	allowed := sendPreflight(t, server.URL+"/personal-demographics/FHIR/R4/Patient", strings.Join(believed, ",")+",traceparent")
	for _, name := range believed {
		if slices.Contains(allowed, name) {
			t.Errorf("a page may send %s", name)
		}
	}
	if len(believed) < 14 || !slices.Contains(allowed, "traceparent") || !slices.Contains(allowed, "authorization") {
		t.Errorf("believed %q, allowed %q", believed, allowed)
	}
}
