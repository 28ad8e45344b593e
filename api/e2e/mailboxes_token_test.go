package e2e

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/api/server/tokens"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// gatewayHeaders returns the headers with which a gateway identifies a caller.
func gatewayHeaders(mode access.Mode, scopes string) []string {
	return []string{
		"NHSD-Access-Mode", string(mode), "NHSD-Application-ID", "app-1", "NHSD-NHS-Number", self, "NHSD-Scopes", scopes,
	}
}

// mailboxRequests lists a request to each route of a mailbox that takes a signature.
func mailboxRequests(id string) []string {
	return []string{
		"POST ", "GET /inbox", "GET /count", "POST /outbox", "GET /outbox/tracking?messageID=" + id,
		"GET /outbox/tracking/local", "GET /inbox/" + id, "HEAD /inbox/" + id, "GET /inbox/" + id + "/1",
		"POST /outbox/" + id + "/2", "PUT /inbox/" + id + "/status/acknowledged",
	}
}

func TestGatewayScopeOpensOnlyItsMailbox(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	id := x.sent(x.send(strings.NewReader("hello")))
	signed := func(headers []string) []string { return append(headers, "Authorization", "NHSMESH B:wrong") }
	for _, c := range []struct {
		name    string
		headers []string
		opens   bool
	}{
		{"no credentials", nil, false},
		{"no scope", gatewayHeaders(access.PrivilegedApplication, ""), false},
		{"other mailboxes", gatewayHeaders(access.Application, "mailbox:A mailbox:b mailbox:BB"), false},
		{"wildcards", gatewayHeaders(access.Application, "* mailbox:* mailbox: mailbox:B* B"), false},
		{"every other scope", gatewayHeaders(access.Application, strings.Join(api.ServiceScopes(), " ")), false},
		{"a user", gatewayHeaders(access.HealthcareWorker, "mailbox:B urn:nhsd:apim:user-nhs-id:aal3:mailbox:B"), false},
		{"a patient", gatewayHeaders(access.Patient, "mailbox:B"), false},
		{"a wrong signature", signed(gatewayHeaders(access.Application, "mailbox:B")), false},
		{"an application", gatewayHeaders(access.Application, "mns:subscribe mailbox:B"), true},
		{"a privileged application", gatewayHeaders(access.PrivilegedApplication, "mailbox:B"), true},
	} {
		for _, request := range mailboxRequests(id) {
			method, path, _ := strings.Cut(request, " ")
			resp := sendTo(x.handler, method, "/messageexchange/B"+path, nil, c.headers...)
			if rejected := resp.Code == http.StatusForbidden; rejected == c.opens {
				t.Errorf("%s: %s: %d %s", c.name, request, resp.Code, resp.Body)
			}
		}
	}
	unregistered := gatewayHeaders(access.Application, "mailbox:C")
	if resp := sendTo(x.handler, "GET", "/messageexchange/C/inbox", nil, unregistered...); resp.Code != 403 {
		t.Errorf("an unregistered mailbox: %d", resp.Code)
	}
}

func TestMailboxTokenReadsCommitNothingAndObeyMaxAge(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	x.sent(x.send(strings.NewReader("hello")))
	x.cluster.Applied = func(record.Mutation) error {
		t.Error("a read has committed")
		return nil
	}
	x.cluster.Behind = 2 // the replica lacks the message and its sender's record
	for control, want := range map[string]int64{"": 1, "no-cache": 1, "max-age=60": 0} {
		headers := append(gatewayHeaders(access.Application, "mailbox:B"), "Cache-Control", control)
		resp := sendTo(x.handler, "GET", "/messageexchange/B/inbox", nil, headers...)
		listed, aged := gjson.Get(resp.Body.String(), "messages.#").Int(), resp.Header().Get("Age") != ""
		if resp.Code != 200 || listed != want || aged != (want == 0) {
			t.Errorf("%q: %d %v %s", control, resp.Code, resp.Header(), resp.Body)
		}
	}
	x.cluster.Applied = nil
	if resp := x.do("GET", "B", "/inbox", nil, "Cache-Control", "max-age=60"); resp.Header().Get("Age") != "" {
		t.Errorf("a signed read may be stale: %v", resp.Header())
	}
}

// entryLog is an audit log in memory, for one goroutine.
type entryLog struct{ entries []audit.Entry }

func (*entryLog) Ready() error { return nil }

func (l *entryLog) Append(entries ...audit.Entry) error {
	l.entries = append(l.entries, entries...)
	return nil
}

// tokenMailboxRig has the mailboxes A and B under strict access.
type tokenMailboxRig struct {
	*strictRig
	t       *testing.T
	handler http.Handler
	log     entryLog
}

func newTokenMailboxRig(t *testing.T) *tokenMailboxRig {
	r := &tokenMailboxRig{strictRig: newStrictRig(t), t: t}
	r.handler = handlerOf(t, newEdge(t, api.Config{
		Cluster: r.cluster, Access: access.Strict{Tokens: tokens.Store{Cluster: r.cluster}}, Audit: &r.log,
	}))
	for _, id := range []string{"A", "B"} {
		r.update(mailboxes.RegistrySubject(id), func(tx *txn.Tx) error {
			return mailboxes.Register(tx, mailboxes.Mailbox{ID: id, ODS: "X26", Password: "password", SharedKey: "key"})
		})
	}
	return r
}

func (r *tokenMailboxRig) update(subject record.Subject, fn txn.Func) {
	r.t.Helper()
	if err := backend.Update(context.Background(), r.cluster, subject, fn); err != nil {
		r.t.Fatal(err)
	}
}

// changeApplication sends a change of app-1 to the admin API.
func (r *tokenMailboxRig) changeApplication(members string) {
	r.t.Helper()
	if resp := sendAdmin(r.edge, "POST", "/admin/v1/applications", `{"apiKey":"app-1",`+members+`}`); resp.Code != 200 {
		r.t.Fatal(resp.Code, resp.Body)
	}
}

// expect lists an inbox, and returns the request's audit entry.
func (r *tokenMailboxRig) expect(what, token, mailbox string, status int) audit.Entry {
	r.t.Helper()
	r.log.entries = nil
	resp := sendTo(r.handler, "GET", "/messageexchange/"+mailbox+"/inbox", nil, "Authorization", "Bearer "+token)
	if resp.Code != status || len(r.log.entries) != 1 {
		r.t.Fatalf("%s: %d with %d audit entries, want %d: %s", what, resp.Code, len(r.log.entries), status, resp.Body)
	}
	return r.log.entries[0]
}

func TestMailboxTokenIsAuditedAndRevoked(t *testing.T) {
	t.Parallel()
	r := newTokenMailboxRig(t)
	earlier := r.token(t, "app-1")
	r.changeApplication(`"scopes":["mailbox:A"]`)
	token := r.token(t, "app-1")
	r.expect("a token from before the grant", earlier, "A", 403)
	r.expect("an unknown token", "abc1", "A", 403)
	for mailbox, status := range map[string]int{"A": 200, "B": 403} {
		e := r.expect("the token", token, mailbox, status)
		if e.UserName() != "app-1" || e.Role != "mailbox:"+mailbox || e.Status != status || e.Operation != "ListInbox" {
			t.Errorf("the audit entry for %s is %+v", mailbox, e)
		}
	}

	r.changeApplication(`"name":"renamed"`)
	r.expect("after another change", token, "A", 200)
	r.changeApplication(`"scopes":["mailbox:B"]`)
	r.expect("without the scope", token, "A", 403)

	token = r.token(t, "app-1")
	r.expect("the new scope", token, "B", 200)
	if resp := sendAdmin(r.edge, "DELETE", "/admin/v1/applications?apiKey=app-1", ""); resp.Code != 200 {
		t.Fatal(resp.Code, resp.Body)
	}
	r.expect("without the application", token, "B", 403)
}

// Release 0.8 stored any text as a scope, and copied it into tokens.
func TestScopesFromRelease8OpenNoMailbox(t *testing.T) {
	t.Parallel()
	r := newTokenMailboxRig(t)
	scopes := []string{"mailbox:A", "mailbox:*"}
	key := record.Key{Subject: record.ControlPrefix + "application/app-1", Table: record.Applications}
	r.update(key.Subject, func(tx *txn.Tx) error {
		client, _, err := txn.Table[access.Client]{ID: key.Table}.Get(tx, key)
		if err != nil {
			return err
		}
		body, err := json.Marshal(map[string]any{"apiKey": "app-1", "keys": client.Keys, "scopes": scopes})
		tx.Put(record.Write{Key: key, Body: body})
		return err
	})
	const oldToken = "issuedByRelease8"
	caller := access.Caller{Mode: access.Application, Application: "app-1", Scopes: scopes}
	if err := (tokens.Store{Cluster: r.cluster}).PutToken(t.Context(), access.TokenID(oldToken), caller); err != nil {
		t.Fatal(err)
	}
	r.expect("an old token", oldToken, "A", 403)
	r.expect("a new token", r.token(t, "app-1"), "A", 403)
	r.changeApplication(`"name":"renamed"`)
	r.expect("after another change", r.token(t, "app-1"), "A", 403)

	r.changeApplication(`"scopes":["mailbox:A","mailbox:*"]`)
	r.expect("after a grant", r.token(t, "app-1"), "A", 200)
	r.expect("a wildcard", r.token(t, "app-1"), "B", 403)
}

func TestOnlyItsPersonaOpensAMailbox(t *testing.T) {
	t.Parallel()
	for _, persona := range append(access.Personas(), "app:mailbox:*", "app:mailbox:") {
		caller, _ := access.PersonaCaller(persona)
		if caller.HasMailbox("ID") != (persona == "app:mailbox:ID") {
			t.Errorf("%s has the mailboxes %q", persona, caller.Mailboxes)
		}
	}
}
