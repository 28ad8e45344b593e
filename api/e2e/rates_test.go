package e2e

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/edge"
)

// operate sends an operator request.
func (r *rig) operate(t testing.TB, method, path, body string) (int, string) {
	t.Helper()
	w := sendAdmin(r.edge, method, "/admin/v1/"+path, body)
	return w.Code, w.Body.String()
}

// doAs sends a request with a token and returns the response and its body.
func doAs(t testing.TB, base, token, method, path, body string) (*http.Response, string) {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	q.Header.Set("Authorization", "Bearer "+token)
	q.Header.Set("X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
	q.Header.Set("Content-Type", "application/fhir+json")
	q.Header.Set("NHSD-Session-URID", "1")
	resp, err := http.DefaultClient.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body)
	return resp, string(text)
}

// Configured rate limits are enforced and reported in every response, and rejections use the service's error codes.
// Applications without a limit are not throttled.
func TestRates(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	for _, name := range []string{"alpha1", "beta1", "gamma1", "maker1"} {
		r.tokens[access.TokenID(name)] = access.Caller{
			Mode: access.HealthcareWorker, Application: name, User: "1", Organisation: "A83008", Roles: []string{"R8000"}, RoleIDs: []string{"1"},
			Scopes: []string{"urn:nhsd:apim:user-nhs-id:aal3:personal-demographics"},
		}
	}
	for _, change := range []string{
		`{"of":"application","name":"alpha1","to":{"quota":"2/31d"}}`,
		`{"of":"application","name":"beta1","to":{"spike":2,"weight":3}}`,
		`{"of":"operation","name":"demographics/CreatePatient","to":{"spike":3}}`,
	} {
		if status, body := r.operate(t, "POST", "limits", change); status != 200 {
			t.Fatal(status, body)
		}
	}
	if status, body := r.operate(t, "POST", "applications", `{"apiKey":"alpha1","name":"Alpha System"}`); status != 200 {
		t.Fatal(status, body)
	}
	if status, body := r.operate(t, "POST", "limits", `{"of":"operation","name":"demographics/CreatePerson","to":{"spike":3}}`); status != 400 || !strings.Contains(body, "demographics/CreatePatient") {
		t.Errorf("of an operation that is none: %d %s", status, body)
	}
	for _, wrong := range []string{`{"of":"service","name":"summary","to":{"spike":1}}`, `{"of":"each","name":"x","to":{}}`, `{"of":"nobody","to":{}}`, `{"of":"all","to":{"quota":"1"}}`, `{"of":"all","to":{"spike":-1}}`, `{"of":"application","to":{}}`, `{"of":"all","to":{"weight":101}}`} {
		if status, body := r.operate(t, "POST", "limits", wrong); status != 400 {
			t.Errorf("%s: %d %s", wrong, status, body)
		}
	}
	if _, body := r.operate(t, "GET", "limits?application=beta1", ""); !strings.Contains(body, `"spike":2,"weight":3`) || !strings.Contains(body, `"demographics/CreatePatient":{"spike":3}`) {
		t.Error(body)
	}
	base := r.serve(t).URL
	const see = "Please see: https://digital.nhs.uk/developer/guides-and-documentation/reference-guide#rate-limits for more details."
	for i := range 3 {
		resp, body := doAs(t, base, "alpha1", "GET", patientPath+"/9000000009", "")
		want, left := 200, fmt.Sprint(1-i)
		if i == 2 {
			want, left = 429, "0"
			if !strings.Contains(body, `"diagnostics":"Your application, Alpha System, has exceeded its quota of 2 requests every 31 day(s) and is being rate limited. `+see+`"`) || !strings.Contains(body, `"code":"TOO_MANY_REQUESTS","display":"Too many requests"`) || resp.Header.Get("Retry-After") == "" {
				t.Errorf("%v %s", resp.Header, body)
			}
		}
		h := resp.Header
		if resp.StatusCode != want || h.Get("RateLimit-Limit") != "2" || h.Get("RateLimit-Remaining") != left || h.Get("RateLimit-Reset") == "" {
			t.Errorf("%d: %d %v", i, resp.StatusCode, h)
		}
	}
	last := func(token, method, path, body string, times int) (resp *http.Response, text string) {
		for range times {
			resp, text = doAs(t, base, token, method, path, body)
			if resp.StatusCode == 429 {
				break
			}
		}
		return resp, text
	}
	if resp, body := last("beta1", "GET", patientPath+"/9000000009", "", 50); resp.StatusCode != 429 || !strings.Contains(body, "Your application, beta1, has created a spike in traffic and is being rate limited. Please reduce the frequency of your requests. "+see) || resp.Header.Get("Retry-After") != "1" {
		t.Errorf("%d %v %s", resp.StatusCode, resp.Header, body)
	}
	if resp, _ := last("gamma1", "GET", patientPath+"/9000000009", "", 50); resp.StatusCode != 200 || resp.Header.Get("RateLimit-Limit") != "" {
		t.Errorf("who is not limited: %d %v", resp.StatusCode, resp.Header)
	}
	if resp, body := last("maker1", "POST", patientPath, "{}", 50); resp.StatusCode != 429 || !strings.Contains(body, `"diagnostics":"There have been too many Create Patient requests. Please try again later."`) {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
	if log := r.log.String(); strings.Contains(log, "request failed") {
		t.Error(log)
	}
}

// Without a leader, a node applies its cached limits and does not wait for newer ones.
func TestRatesWithoutALeader(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	if status, body := r.operate(t, "POST", "limits", `{"of":"each","to":{"quota":"2/31d"}}`); status != 200 {
		t.Fatal(status, body)
	}
	base := r.serve(t).URL
	r.cluster.Stale, r.cluster.Leaderless = time.Minute, true
	for _, want := range []int{200, 200, 429} {
		if status, _, body := ask(t, base, http.MethodGet, "/Patient/9000000009", "", "Cache-Control", "max-age=90"); status != want {
			t.Errorf("%d %s", status, body)
		}
	}
}

// An application that reads pointers for many organisations has one quota, and is audited under its own name.
func TestOrganisationsShareTheirApplicationsLimit(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.tokens[access.TokenID("alpha1")] = access.Caller{Mode: access.Application, Application: "alpha1"}
	if status, body := r.operate(t, "POST", "limits", `{"of":"application","name":"alpha1","to":{"quota":"2/31d"}}`); status != 200 {
		t.Fatal(status, body)
	}
	base := r.serve(t).URL
	for i, want := range []int{200, 200, 429} {
		organisation := fmt.Sprint("A8300", i)
		r.grant(t, "alpha1", organisation, crisisPlan)
		written.take()
		status, body := audited(t, "GET", base+consumerPath+"/DocumentReference?subject:identifier=https://fhir.nhs.uk/Id/nhs-number|9000000009",
			"Authorization", "Bearer alpha1", "NHSD-End-User-Organisation-ODS", organisation)
		if status != want {
			t.Errorf("%s: %d, want %d: %s", organisation, status, want, body)
		}
		if lines := written.take(); len(lines) != 1 || !strings.HasPrefix(lines[0], "pointers/SearchPointers by alpha1 for 9000000009") {
			t.Errorf("%s: %q", organisation, lines)
		}
	}
}

// By default, a registrar may send 100 events per second.
func TestAServiceDeclaresItsRate(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.tokens[access.TokenID("registrar1")], _ = access.PersonaCaller("app:registrar")
	base := r.serve(t).URL
	for i := range 101 {
		status, _, body := doURL(t, "POST", base+deathsPath, "{}", "Authorization", "Bearer registrar1", "Content-Type", plain)
		if want := []int{400, 429}[i/100]; status != want {
			t.Fatalf("event %d: %d %s", i, status, body)
		}
	}
}
