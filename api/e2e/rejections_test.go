package e2e

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/uuid"

	"vertebra/api/server/edge"
	"vertebra/cluster/clustertest"
)

func TestARejectionNamesItsLimit(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.load(harold.plain())
		add := func(list, item string) *httptest.ResponseRecorder {
			return s.patch(harold, `{"op":"add","path":"/`+list+`/-","value":{`+item+`}}`)
		}
		subscribe := func(criteria string) *httptest.ResponseRecorder {
			return s.ask("app:mns", "POST", "/multicast-notification-service/subscriptions", `{"criteria":"`+criteria+`"}`,
				"Content-Type", "application/fhir+json", "X-Correlation-ID", uuid.NewString())
		}
		search := func(query string) *httptest.ResponseRecorder {
			return s.ask("user:clinician", "GET", pds+"/Patient?family=Hart&birthdate=eq1950-01-01&"+query, "")
		}
		s.openMailboxes()
		send := func(header, value string) *httptest.ResponseRecorder {
			return s.ask("CLINIC", "POST", "/messageexchange/CLINIC/outbox", "x",
				"mex-to", "X26HC037", "mex-WorkflowID", "LISTS", header, value)
		}
		const billing = `"use":"billing","period":{"start":"2026-01-01","end":"2026-12-31"},`
		nested := strings.Repeat("[", 40) + strings.Repeat("]", 40)
		for i, c := range []struct {
			resp *httptest.ResponseRecorder
			want string
		}{
			{add("name", `"use":"temp","family":"`+strings.Repeat("a", 36)+`"`), "35 characters"},
			{add("name", `"use":"temp","family":"`+strings.Repeat("a", 101)+`"`), "35 characters"},
			{add("name", `"use":"temp","family":"Hart","given":["A","B","C","D","E","F"]`), "5 values"},
			{add("address", billing+`"line":["1","2","3","4","5","6"]`), "5 values"},
			{add("address", billing+`"line":["1","2","3","4","5","6","7","8","9","10","11"]`), "5 values"},
			{add("address", billing+`"line":["1","York"],"postalCode":"YO24 1AB 1"`), "8 characters"},
			{add("name", `"given":`+nested), "32 levels"},
			{s.ask("user:clinician", "POST", pds+"/Patient", `{"name":`+nested+`}`), "32 levels"},
			{search("_max-results=51"), "1 to 50"},
			{search("given=" + strings.Repeat("a", 9000)), "8192 bytes"},
			{subscribe("eventType=pds-change-of-gp-2" + strings.Repeat(" AND a=b", 11)), "limit of 10"},
			{send("mex-Subject", strings.Repeat("a", 1001)), "1000 bytes"},
			{send("mex-Chunk-Range", "1:10000"), "9999 chunks"},
		} {
			if detail := c.resp.Header().Get(edge.HeaderErrorDetail); c.resp.Code < 400 || !strings.Contains(detail, c.want) {
				t.Errorf("case %d: %d with the detail %q, want %q: %.300s", i, c.resp.Code, detail, c.want, c.resp.Body)
			}
		}
	})
}

func TestAnOperatorReceivesTheReasonForARejection(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		long := strings.Repeat("a", 300)
		for _, c := range []struct{ request, body, want string }{
			{"POST applications", `{"apiKey":"` + long + `"}`,
				"cannot register the application: the API key must have 1 to 100"},
			{"POST applications", `{"name":"` + strings.Repeat(long, 300) + `"}`,
				"the request is too large: the limit is 65536"},
			{"POST applications", `{"colour":1}`, `the node cannot read the request: unknown field "colour"`},
			{"POST issuers", `{"issuer":"https://idp.example"}`, "cannot register the issuer: the provider must be cis2"},
			{"POST organisations", `{"ods":"A83008","asids":["12"]}`, "cannot register the organisation: an ASID has 12 digits"},
			{"POST limits", `{"of":"all","to":{"spike":-1}}`, "invalid limit: a spike of -1 a second is not between 0 and"},
			{"POST mailboxes", `{"mailbox_id":"a b"}`, "cannot register the mailbox: the ID must have 1 to 40"},
			{"POST events/webhook", `{"url":"https://hooks.example","criteria":"all"}`, "the criteria must begin with"},
			{"POST history", `{"nhsNumber":"12"}`, "an NHS number has ten digits"},
			{"DELETE validation/overrides?application=a", "", "the application has no override"},
		} {
			method, path, _ := strings.Cut(c.request, " ")
			resp := s.adminJSON(method, path, c.body)
			if detail := resp.Header().Get(edge.HeaderErrorDetail); resp.Code/100 != 4 || !strings.HasPrefix(detail, c.want) {
				t.Errorf("%s: %d with the detail %q, want %q", c.request, resp.Code, detail, c.want)
			}
		}
	})
}
