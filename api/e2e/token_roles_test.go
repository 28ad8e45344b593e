package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/storage/record"
)

// rolesRig has two applications and an identity provider that cannot be queried for roles.
type rolesRig struct {
	*strictRig
	p *provider
}

func newRolesRig(t *testing.T, front func(*apitest.Cluster) edge.Cluster) rolesRig {
	t.Helper()
	r := rolesRig{newStrictRigBehind(t, front), newProvider(t, "https://id.example")}
	for _, app := range []string{"app-1", "app-2"} {
		r.register(t, app, strings.Fields(userScopes)...)
	}
	if status, body := r.operate(t, "POST", "/admin/v1/issuers", access.Issuer{Issuer: r.p.issuer, Provider: access.CIS2, Keys: r.p.set()}); status != 200 {
		t.Fatal(status, body)
	}
	return r
}

// signIn exchanges an ID token with the given role IDs. issued is its issue time, in seconds after noon.
func (r rolesRig) signIn(t *testing.T, app, user string, issued int, roles ...string) (status int, refresh string) {
	t.Helper()
	claims := r.worker(r.p.issuer, roles...)
	claims["aud"], claims["nhsid_useruid"], claims["iat"] = app, user, r.cluster.Time.Unix()+int64(issued)
	switch {
	case len(roles) == 0:
		claims["nhsid_nrbac_roles"] = []any{}
	case roles[0] == "unsaid":
		delete(claims, "nhsid_nrbac_roles")
	}
	status, body := r.exchange(t, map[string]string{"subject_token": r.p.sign(t, "k1", claims), "client_assertion": r.assertion(t, app, fmt.Sprint("in-", r.signed.Add(1)))})
	return status, gjson.Get(body, "refresh_token").String()
}

// refreshed returns a session's next refresh token, the roles of its new token, and that token.
func (r rolesRig) refreshed(t *testing.T, refresh string) (next, roles, token string) {
	t.Helper()
	status, body := r.exchange(t, map[string]string{"grant_type": "refresh_token", "refresh_token": refresh})
	if status != 200 {
		t.Fatal(status, body)
	}
	token = gjson.Get(body, "access_token").String()
	status, _, info := doURL(t, "GET", r.base+"/oauth2/userinfo", "", "Authorization", "Bearer "+token)
	if status != 200 {
		t.Fatal(status, info)
	}
	var ids []string
	for _, id := range gjson.Get(info, "nhsid_nrbac_roles.#.person_roleid").Array() {
		ids = append(ids, id.String())
	}
	return gjson.Get(body, "refresh_token").String(), strings.Join(ids, " "), token
}

// A session uses the roles of its user's newest ID token, even if that sign-in failed.
func TestLastStatedRoles(t *testing.T) {
	t.Parallel()
	type in struct {
		app, user string
		issued    int
		roles     string
		status    int
	}
	for name, c := range map[string]struct {
		then []in
		want string
	}{
		"nothing since":                {nil, "11"},
		"every role taken away":        {[]in{{"app-1", "1", 9, "", 400}}, ""},
		"in another application":       {[]in{{"app-2", "1", 9, "", 400}}, ""},
		"another role there":           {[]in{{"app-2", "1", 9, "22 33", 200}}, "22 33"},
		"in the same second":           {[]in{{"app-1", "1", 0, "", 400}}, ""},
		"given back":                   {[]in{{"app-1", "1", 8, "", 400}, {"app-1", "1", 9, "44", 200}}, "44"},
		"an older id_token afterwards": {[]in{{"app-1", "1", 9, "", 400}, {"app-1", "1", 8, "11", 200}}, ""},
		"an older one without a role":  {[]in{{"app-1", "1", -9, "", 400}}, "11"},
		"another user":                 {[]in{{"app-1", "2", 9, "", 400}}, "11"},
		"roles were not asked for":     {[]in{{"app-2", "1", 9, "unsaid", 400}}, "11"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRolesRig(t, func(c *apitest.Cluster) edge.Cluster { return c })
			status, refresh := r.signIn(t, "app-1", "1", 0, "11")
			if status != 200 {
				t.Fatal(status)
			}
			for _, s := range c.then {
				if status, _ := r.signIn(t, s.app, s.user, s.issued, strings.Fields(s.roles)...); status != s.status {
					t.Fatalf("%+v: %d", s, status)
				}
			}
			r.cluster.Time = r.cluster.Time.Add(11 * time.Hour)
			refresh, roles, token := r.refreshed(t, refresh)
			if roles != c.want {
				t.Errorf("refreshed with the roles %q, not %q", roles, c.want)
			}
			want := map[bool]int{true: 400, false: 404}[c.want == "" || strings.Contains(c.want, " ")] // the patient does not exist
			if status, body := r.read(t, token, "9990000018"); status != want {
				t.Error("reads:", status, body)
			}
			if _, again, _ := r.refreshed(t, refresh); again != c.want {
				t.Errorf("refreshed again with the roles %q", again)
			}
		})
	}
}

// The record of a user's roles outlives every session that began before its last write, and then expires.
func TestStatedRolesOutliveSessions(t *testing.T) {
	t.Parallel()
	r := newRolesRig(t, func(c *apitest.Cluster) edge.Cluster { return c })
	var due []record.Posting
	r.cluster.Applied = func(m record.Mutation) error {
		for _, w := range m.Writes {
			if strings.HasPrefix(string(w.Key.Subject), record.ControlPrefix+"roles/") {
				due = w.Postings
			}
		}
		return nil
	}
	for _, c := range []struct {
		issued int
		role   []string
		status int
	}{{0, nil, 400}, {-60, []string{"11"}, 200}} { // the second token is older, but starts a session
		due = nil
		if status, _ := r.signIn(t, "app-1", "1", c.issued, c.role...); status != c.status {
			t.Fatal(status)
		}
		if want := record.Due(r.cluster.Time.Add(access.SessionLife)); len(due) != 1 || string(due[0].Value) != string(want.Value) {
			t.Errorf("%+v: due %+v, not %+v", c, due, want)
		}
		r.cluster.Time = r.cluster.Time.Add(10 * time.Second)
	}
}
