package summaries_test

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/summaries"
)

func TestAllow(t *testing.T) {
	all := []string{"FindSummary", "GetSummary", "UploadSummary", "SetPermission", "RaiseAlert"}
	for _, c := range []struct {
		caller access.Caller
		may    int // the number of leading operations that are allowed
	}{{user, 5}, {app, 3}, {trusted, 3}, {themselves, 0}, {access.Caller{}, 0}} {
		for i, op := range all {
			err := summaries.Allow(op, c.caller)
			if (err == nil) != (i < c.may) || err != nil && !strings.HasPrefix(textOf(err), "401 forbidden ") {
				t.Errorf("%s, %s: %q", c.caller.Mode, op, textOf(err))
			}
		}
	}
}

// headers holds the headers that the service checks.
type headers struct{ RequestID, CorrelationID, SessionRole, ContentType string }

func (h headers) lookup(name string) (string, bool) {
	value := map[string]string{"X-Request-ID": h.RequestID, "X-Correlation-ID": h.CorrelationID, "NHSD-Session-URID": h.SessionRole, "Content-Type": h.ContentType}[name]
	return value, value != ""
}

// TestAdmit checks each header, and the order of the checks.
func TestAdmit(t *testing.T) {
	const id = "B53A6AE5-4CFB-4F0B-8A2C-0F9D5F5F3A11"
	good := headers{RequestID: id, CorrelationID: strings.ToLower(id), SessionRole: "555254240100", ContentType: "application/fhir+json"}
	change := func(f func(*headers)) headers { h := good; f(&h); return h }
	for _, c := range []struct {
		what   string
		op     string
		h      headers
		caller access.Caller
		want   string
	}{
		{"all", "UploadSummary", good, user, ""},
		{"none", "FindSummary", headers{}, user, ""},
		{"no body, no type", "GetSummary", change(func(h *headers) { h.ContentType = "" }), app, ""},
		{"charset", "UploadSummary", change(func(h *headers) { h.ContentType = "application/FHIR+json; charset=utf-8" }), app, ""},
		{"request id", "FindSummary", change(func(h *headers) { h.RequestID = "7" }), user, "400 value " + notUUID("X-Request-ID")},
		{"correlation id", "FindSummary", change(func(h *headers) { h.CorrelationID = id + "0" }), user, "400 value " + notUUID("X-Correlation-ID")},
		{"id before token", "FindSummary", change(func(h *headers) { h.RequestID = "7" }), access.Caller{}, "400 value " + notUUID("X-Request-ID")},
		{"nobody", "FindSummary", good, access.Caller{}, "401 forbidden Missing access token"},
		{"user only", "SetPermission", change(func(h *headers) { h.ContentType = "" }), app, "401 forbidden Cannot use this operation with application-restricted access token"},
		{"role", "FindSummary", change(func(h *headers) { h.SessionRole = "a1" }), user, "400 value Invalid value - a1 in field 'NHSD-Session-URID'"},
		{"an application's role", "FindSummary", change(func(h *headers) { h.SessionRole = "a1" }), app, ""},
		{"no role", "SetPermission", change(func(h *headers) { h.SessionRole = "" }), user, "400 value Missing NHSD-Session-URID header"},
		{"no role for an alert", "RaiseAlert", change(func(h *headers) { h.SessionRole = "" }), user, ""},
		{"type", "UploadSummary", change(func(h *headers) { h.ContentType = "text/plain" }), user, "415 not-supported The content type must be application/fhir+json"},
		{"plain JSON", "RaiseAlert", change(func(h *headers) { h.ContentType = "application/json" }), user, "415 not-supported The content type must be application/fhir+json"},
	} {
		var body *httpbody.HttpBody
		if c.op != "FindSummary" && c.op != "GetSummary" {
			body = &httpbody.HttpBody{}
		}
		caller, err := summaries.Admit(c.op, body)(c.h.lookup, identify(c.caller))
		if textOf(err) != c.want || (err == nil) != (caller.Mode == c.caller.Mode && caller.Mode != "") {
			t.Errorf("%s: %q, %v", c.what, textOf(err), caller.Mode)
		}
	}
	broken := errors.New("store broken")
	if _, err := summaries.Admit("FindSummary", nil)(good.lookup, func() (access.Caller, error) { return access.Caller{}, broken }); !errors.Is(err, broken) {
		t.Error("a store that fails is no refusal:", err)
	}
}

// identify authenticates any caller except the zero one.
func identify(caller access.Caller) func() (access.Caller, error) {
	return func() (access.Caller, error) {
		if caller.Mode == "" {
			return access.Caller{}, &access.AuthError{Reason: "Missing access token"}
		}
		return caller, nil
	}
}

func TestCheckRole(t *testing.T) {
	if err := summaries.CheckRole(user, "2"); err != nil {
		t.Error(textOf(err))
	}
	const want = "400 value Unable to determine Job Role Code for the given RoleID via the SDS Service: 3"
	if err := summaries.CheckRole(user, "3"); textOf(err) != want {
		t.Error(textOf(err))
	}
}

func TestUnrouted(t *testing.T) {
	allowed := map[string][]string{"/DocumentReference": {"GET"}, "/Bundle": {"GET", "POST"}, "/$setPermission": {"POST"}, "/AuditEvent": {"POST"}}
	for _, c := range []struct {
		request string
		caller  access.Caller
		want    string
	}{
		{"GET /MedicationRequest", user, "404 not-found The requested resource is not available"},
		{"PUT /MedicationRequest", app, "404 not-found The requested resource is not available"},
		{"PUT /Bundle", user, "405 not-supported The request method is not supported by this resource"},
		{"POST /DocumentReference", app, "405 not-supported The request method is not supported by this resource"},
		{"PUT /Bundle", app, "403 forbidden Cannot update resource with Application-Restricted access token"},
		{"DELETE /AuditEvent", trusted, "403 forbidden Cannot update resource with Application-Restricted access token"},
		{"GET /$setPermission", app, "401 forbidden Cannot use this operation with application-restricted access token"},
		{"GET /AuditEvent", user, "405 not-supported The request method is not supported by this resource"},
		{"PUT /Bundle", access.Caller{}, "401 forbidden Missing access token"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if err := summaries.Unrouted(method, allowed[path], identify(c.caller)); textOf(err) != c.want {
			t.Errorf("%s by %q: %q", c.request, c.caller.Mode, textOf(err))
		}
	}
}

// An error truncates the value that it quotes.
func TestIssuesQuoteLittle(t *testing.T) {
	long := strings.Repeat("é", 5000)
	if got := summaries.InvalidValue(long, "f").Text; len(got) > 400 || !strings.HasSuffix(got, "... in field 'f'") {
		t.Error(len(got), got)
	}
	if i := summaries.DuplicateEvent(firstID, ann); strings.Contains(i.Error(), ann) {
		t.Error("an error's own text is for logs:", i)
	}
	if i := summaries.TimedOut(); textOf(i) != "504 transient Request processing timed out. Spine POST + polling GET has timed out" {
		t.Error(textOf(i))
	}
}

func TestTranslate(t *testing.T) {
	edge := func(status int) *fhir.Issue {
		return &fhir.Issue{Status: status, Severity: "error", Type: "timeout", Coding: fhir.Coding{Code: "SERVICE_UNAVAILABLE"}, Diagnostics: "d"}
	}
	for _, c := range []struct {
		status  int
		unknown bool
		want    string
	}{
		{503, true, "504 transient Request processing timed out. Spine POST + polling GET has timed out"},
		{503, false, "503 transient The service is temporarily unavailable. Retry the request with the same X-Request-ID"},
		{500, false, "500 exception d"},
		{413, false, "413 timeout d"},
	} {
		if i := summaries.Translate(edge(c.status), c.unknown); textOf(i) != c.want || i.Coding.Code != "" {
			t.Errorf("%d: %q %q", c.status, textOf(i), i.Coding.Code)
		}
	}
}

func notUUID(header string) string {
	return "Invalid " + header + `. Should be a UUIDv4 matching "^[0-9a-fA-F]{8}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{12}+$"`
}
