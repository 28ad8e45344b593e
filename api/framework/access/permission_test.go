package access_test

import (
	"slices"
	"strings"
	"testing"

	"vertebra/api/framework/access"
)

const (
	aal2 = "urn:nhsd:apim:user-nhs-id:aal2:"
	aal3 = "urn:nhsd:apim:user-nhs-id:aal3:"
	p9   = "urn:nhsd:apim:user-nhs-login:P9:"
)

// signIn returns the caller of a user's first access token.
func (p provider) signIn(t *testing.T, claims object, scopes ...string) access.Caller {
	t.Helper()
	p.app.Scopes = append([]string{aal2 + "api", p9 + "api"}, scopes...)
	c, err := p.identify(p.sign(t, header(nil), claims))
	if err != nil {
		t.Fatal(err)
	}
	return access.Session{Caller: c}.Token(at)
}

func TestWhoHoldsAPermission(t *testing.T) {
	workers, patients := newProvider(t, access.CIS2), newProvider(t, access.NHSLogin)
	for _, c := range []struct{ prefix, permission, want string }{
		{"", "deid:reidentify:d", "application"},
		{aal3, "deid:reidentify:d", "aal3"},
		{aal2, "deid:reidentify:d", "aal2 aal3"},
		{p9, "deid:reidentify:d", ""},
		{"", access.LoadScope, "application"},
		{aal3, access.LoadScope, "aal3"},
		{"", "identity:merge", "aal3 application"},
		{aal2, "identity:merge", "aal2 aal3"},
		{aal3, "proxies:grant", ""},
		{aal3, access.AuditScope, ""},
		{aal3, access.ApplicationScope("fhir-dispensing"), ""},
	} {
		scope := c.prefix + c.permission
		var holders []string
		for name, caller := range map[string]access.Caller{
			"application": access.Client{Scopes: []string{scope}}.Grant(at).WithPermissions(),
			"aal2":        workers.signIn(t, worker(object{"authentication_assurance_level": "2"}), scope),
			"aal3":        workers.signIn(t, worker(nil), scope),
			"patient":     patients.signIn(t, patientClaims(nil), scope),
		} {
			if slices.Contains(caller.Scopes, c.permission) {
				holders = append(holders, name)
			}
		}
		slices.Sort(holders)
		if got := strings.Join(holders, " "); got != c.want {
			t.Errorf("%s gives the permission to %q, want %q", scope, got, c.want)
		}
	}
}

func TestRefreshWithdrawsAPermissionThatOnlyTheApplicationKeeps(t *testing.T) {
	const permission = "deid:reidentify:d"
	s := newSession(aal3 + permission)
	if !slices.Contains(s.Token(at).Scopes, permission) {
		t.Fatal("the first token lacks the permission")
	}
	app := access.Client{APIKey: "a", Scopes: []string{permission}}
	s, _, err := s.Renew(app, access.Refresh{Secret: firstSecret, RequestID: "r", Salt: "s"}, at)
	if scopes := s.Token(at).Scopes; err != nil || len(scopes) > 0 {
		t.Errorf("the refreshed token has %q: %v", scopes, err)
	}
}

func TestGatewayPassesOnAWorkersPermissions(t *testing.T) {
	for mode, want := range map[access.Mode]bool{access.HealthcareWorker: true, access.Application: false} {
		headers := map[string]string{
			"NHSD-Access-Mode": string(mode), "NHSD-Application-ID": "a", "NHSD-Scopes": aal3 + "mns:subscribe",
		}
		c, err := access.Gateway{}.Identify(t.Context(), func(name string) (string, bool) {
			value, sent := headers[name]
			return value, sent
		})
		if err != nil || slices.Contains(c.Scopes, "mns:subscribe") != want {
			t.Errorf("%s has %q: %v", mode, c.Scopes, err)
		}
	}
}
