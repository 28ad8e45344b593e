package e2e

import (
	"encoding/base64"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/server/edge"
)

// An operator registers an application, updates single fields and rotates its keys while tokens are being issued.
// Invalid changes are rejected with a reason.
func TestOperateAccess(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	admin := httptest.NewServer(r.edge.Operator())
	t.Cleanup(admin.Close)
	call := func(method, path, body string, want int) string {
		t.Helper()
		status, _, resp := doURL(t, method, admin.URL+"/admin/v1/"+path, body)
		if status != want {
			t.Fatalf("%s %s %s: %d %s", method, path, body, status, resp)
		}
		return resp
	}
	jwk := func(kid string) string {
		return fmt.Sprintf(`{"kty":"RSA","kid":%q,"e":"AQAB","n":%q}`, kid, base64.RawURLEncoding.EncodeToString(r.key.N.Bytes()))
	}
	call("GET", "applications?apiKey=app-9", "", 404)
	call("POST", "applications", `{"apiKey":"app-9","name":"nine","organisation":"X26","scopes":["deid:pseudonymise:dars-0007"]}`, 200)
	if status, _, _ := r.ask(t, r.assertion(t, "app-9", "a")); status != 403 {
		t.Error("an application without keys:", status)
	}
	call("POST", "applications", `{"apiKey":"app-9","addKeys":[`+jwk("k")+`]}`, 200)
	r.token(t, "app-9")
	old := r.key
	r.key = rsaKey(t, "second application key")
	if got := call("POST", "applications", `{"apiKey":"app-9","addKeys":[`+jwk("k2")+`],"removeKeys":["k"]}`, 200); gjson.Get(got, "keys.#").Int() != 1 || gjson.Get(got, "name").String() != "nine" {
		t.Error(got)
	}
	// A mistyped name must fail, or the operator would believe that the key was revoked.
	call("POST", "applications", `{"apiKey":"app-99","removeKeys":["k2"]}`, 404)
	call("GET", "applications?apiKey=app-99", "", 404)
	r.key = old
	if status, _, body := r.ask(t, r.assertion(t, "app-9", "b")); status != 401 {
		t.Error("signed with a key that was removed:", status, body)
	}
	if got := call("GET", "applications?apiKey=app-9", "", 200); gjson.Get(got, "scopes.0").String() != "deid:pseudonymise:dars-0007" {
		t.Error(got)
	}
	for _, body := range []string{"", "[]", `{"apiKey":""}`, `{"apiKey":"a","other":1}`, `{"apiKey":"a","addKeys":[{"kty":"oct"}]}`, `{"apiKey":"a","addKeys":[` + jwk("k") + "," + jwk("k") + `]}`} {
		call("POST", "applications", body, 400)
	}
	// Permitted callers can use a domain once it has been created.
	r.key, r.kid = rsaKey(t, "second application key"), "k2"
	token := r.token(t, "app-9")
	ask := func() int {
		status, _, _ := doURL(t, "POST", r.base+"/de-id/v1/pseudonymise", `{"domain":"dars-0007","type":"nhs-number","values":[]}`, "Content-Type", "application/json", "Authorization", "Bearer "+token)
		return status
	}
	if status := ask(); status != 400 {
		t.Error("no such domain:", status)
	}
	call("POST", "domains", `{"domain":"dars-0007","rotate":true}`, 400)
	call("POST", "domains", `{"domain":"dars-0007"}`, 200)
	call("POST", "domains", `{"domain":"dars-0007","rotate":true}`, 200)
	call("POST", "domains", `{"domain":"a/b"}`, 400)
	if status := ask(); status != 200 {
		t.Error(status)
	}
	call("POST", "permissions", `{"appId":"app-9","odsCode":"X26","pointerTypes":["http://snomed.info/sct|736253002"]}`, 200)
	call("POST", "permissions", `{"appId":"app-9"}`, 400)
}

// The audit log records each permission that an operator grants, and its recipient.
func TestOperatorGrantsAreAudited(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	const mailbox = `{"mailbox_id":"BOX1","ods_code":"X26","shared_key":"key",`
	for _, c := range []struct{ method, path, body, want string }{
		{"POST", "applications", `{"apiKey":"app-9","scopes":["vertebra:audit","urn:a"],"privileged":true}`, "/applications app-9 may vertebra:audit urn:a privileged true by"},
		{"POST", "applications", `{"apiKey":"app-9","scopes":[]}`, "/applications app-9 may nothing by"},
		{"POST", "permissions", `{"appId":"app-9","odsCode":"X26","pointerTypes":["http://snomed.info/sct|736253002"]}`, "/permissions app-9 for X26 http://snomed.info/sct|736253002 by"},
		{"POST", "organisations", `{"ods":"X26"}`, "/organisations X26 by"},
		{"DELETE", "organisations?ods=X26", "", "/organisations X26 by"},
		{"PATCH", "mailboxes", mailbox + `"password":"one"}`, "/mailboxes by"},
		{"PATCH", "mailboxes", `{"mailbox_id":"BOX1","strict":true}`, "/mailboxes BOX1 by"},
		{"PATCH", "mailboxes", mailbox + `"password":"two"}`, "/mailboxes BOX1 with new secrets by"},
		{"DELETE", "mailboxes?id=BOX1", "", "/mailboxes BOX1 by"},
		{"POST", "domains", `{"domain":"study"}`, "/domains study by"},
		{"POST", "domains", `{"domain":"study","rotate":true}`, "/domains study rotate by"},
		{"POST", "domains", `{"domain":"study","directCare":true}`, "/domains study direct care true by"},
		{"PATCH", "events/area", `{"postcode":"LS16AE","ccg":"15F"}`, "/area LS16AE by"},
		{"PATCH", "events/area", `{"practice":"A83008","ccg":"15F"}`, "/area A83008 by"},
		{"POST", "events/system", `{"asid":"200000000001","ods":"X26"}`, "/system 200000000001 for X26 by"},
		{"POST", "events/system", `{"council":"E08000035","mailbox":"BOX1"}`, "/system E08000035 to BOX1 by"},
	} {
		w := sendAdmin(r.edge, c.method, "/admin/v1/"+c.path, c.body)
		if got := written.take(); w.Code != 200 || len(got) != 1 || !strings.Contains(got[0], c.want) {
			t.Errorf("%s: %d %s, written %q, want %q", c.path, w.Code, w.Body, got, c.want)
		}
	}
}
