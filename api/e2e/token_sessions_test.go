package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/server/edge"
	"vertebra/api/server/tokens"
)

// Ending a user's sessions revokes refresh tokens immediately, and access tokens on every node soon after. Other users
// are unaffected. The user can sign in again, even at the same instant.
func TestSessionsOfAUserEnd(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.CIS2)
	signIn := func(user string) (token, refresh string) {
		t.Helper()
		claims := r.worker(p.issuer, "11")
		claims["nhsid_useruid"] = user
		status, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", claims)})
		if status != 200 {
			t.Fatal(status, body)
		}
		return gjson.Get(body, "access_token").String(), gjson.Get(body, "refresh_token").String()
	}
	refresh := func(token string) int {
		status, _ := r.exchange(t, map[string]string{"grant_type": "refresh_token", "refresh_token": token})
		return status
	}
	reads := func(token string) int { status, _ := r.read(t, token, "9990000018"); return status }
	end := func(user string) (int, string) {
		return r.operate(t, "POST", "/admin/v1/sessions/end", map[string]string{"user": user})
	}
	gone, goneRefresh := signIn("111")
	second, _ := signIn("111")
	other, otherRefresh := signIn("222")
	if got := []int{reads(gone), reads(second), reads(other)}; !slices.Equal(got, []int{404, 404, 404}) { // the patient does not exist
		t.Fatal(got)
	}
	if status, body := end("111"); status != 200 {
		t.Fatal(status, body)
	}
	again, againRefresh := signIn("111")
	if status := refresh(goneRefresh); status != 401 {
		t.Error("refreshed:", status)
	}
	// Check a node that has not seen the token, and one that has cached it.
	elsewhere := tokens.Store{Cluster: r.cluster, Cache: &tokens.Cache{}}
	if _, found, err := elsewhere.Token(t.Context(), access.TokenID(gone)); found || err != nil {
		t.Error("another node takes the token:", found, err)
	}
	r.cluster.Time = r.cluster.Time.Add(2 * time.Second)
	if got := []int{reads(gone), reads(second), reads(other), reads(again)}; !slices.Equal(got, []int{401, 401, 404, 404}) {
		t.Error(got)
	}
	if got := []int{refresh(otherRefresh), refresh(againRefresh)}; !slices.Equal(got, []int{200, 200}) {
		t.Error(got)
	}
	// The cached state applies while the control group is unreachable.
	r.cluster.Time = r.cluster.Time.Add(2 * time.Second)
	r.cluster.Leaderless, r.cluster.Behind = true, 1000
	if got := []int{reads(gone), reads(again)}; got[0] != 401 && got[0] != 503 || got[1] == 401 {
		t.Error(got)
	}
	r.cluster.Leaderless, r.cluster.Behind = false, 0
	if status, body := end(""); status != 400 {
		t.Error(status, body)
	}
}

// A patient's sessions are identified by NHS number.
func TestSessionsOfAPatientEnd(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.NHSLogin)
	token := r.user(t, p, r.patient(p.issuer, "9990000018"))
	if status, body := r.operate(t, "POST", "/admin/v1/sessions/end", map[string]string{"user": "999 000 0018"}); status != 200 && status != 400 {
		t.Fatal(status, body)
	}
	r.operate(t, "POST", "/admin/v1/sessions/end", map[string]string{"user": "9990000018"})
	if status, body := r.read(t, token, "9990000018"); status != 401 {
		t.Error(status, body)
	}
}

// Ending a user's sessions is audited with the user's ID, even in a mixed-version cluster.
func TestSessionRevocationIsAudited(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	for _, user := range []string{"555254239107", "9000000009"} {
		w := sendAdmin(r.edge, "POST", "/admin/v1/sessions/end", fmt.Sprintf(`{"user":%q}`, user))
		if w.Code != 200 {
			t.Error(w.Code, w.Body)
		}
	}
	if got := written.take(); len(got) != 2 || !strings.Contains(got[0], "/sessions/end 555254239107 by") || !strings.Contains(got[1], "/sessions/end by") || !strings.Contains(got[1], "for 9000000009") {
		t.Errorf("%q", got)
	}
}

// A refreshed token has the roles that the identity provider currently lists. The session ends if there are none. If
// the provider is unreachable, the last known roles apply.
func TestRefreshedRoles(t *testing.T) {
	t.Parallel()
	var resp func(w http.ResponseWriter)
	asked := 0
	directory := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		if r.URL.Path != "/users/555254239107" {
			t.Error("asked for", r.URL.Path)
		}
		resp(w)
	}))
	defer directory.Close()
	r, p := newExchangeRig(t, access.CIS2)
	roles := func(ids ...string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) { _ = json.NewEncoder(w).Encode(r.worker(p.issuer, ids...)) }
	}
	fails := func(status int) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) { w.WriteHeader(status) }
	}
	for i, c := range []struct {
		name    string
		answer  func(http.ResponseWriter)
		status  int
		role    string // of the refreshed token
		refresh int    // status of a second refresh, with the original roles restored
	}{
		{"another role", roles("22"), 200, "22", 200},
		{"no role", roles(), 401, "", 401},
		{"a user who is gone", fails(404), 401, "", 401},
		{"a fault", fails(500), 200, "11", 200},
		{"no user info", func(w http.ResponseWriter) { fmt.Fprint(w, `{"sub":"u"}`) }, 200, "11", 200},
		{"another user", func(w http.ResponseWriter) { fmt.Fprint(w, `{"nhsid_useruid":"1","nhsid_nrbac_roles":[]}`) }, 200, "11", 200},
	} {
		issuer := access.Issuer{Issuer: p.issuer, Provider: access.CIS2, Keys: p.set(), RolesURL: fmt.Sprint(directory.URL, "/users/{user}?", i)}
		if status, body := r.operate(t, "POST", "/admin/v1/issuers", issuer); status != 200 {
			t.Fatal(status, body)
		}
		_, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", r.worker(p.issuer, "11"))})
		refresh := func() (int, string) {
			return r.exchange(t, map[string]string{"grant_type": "refresh_token", "refresh_token": gjson.Get(body, "refresh_token").String()})
		}
		resp = c.answer
		status, renewed := refresh()
		_, _, info := doURL(t, "GET", r.base+"/oauth2/userinfo", "", "Authorization", "Bearer "+gjson.Get(renewed, "access_token").String())
		if role := gjson.Get(info, "nhsid_nrbac_roles.0.person_roleid").String(); status != c.status || role != c.role {
			t.Errorf("%s: %d, role %q: %s", c.name, status, role, renewed)
		}
		resp = roles("11")
		if status != 200 {
			renewed = body
		}
		body = renewed
		if status, _ := refresh(); status != c.refresh {
			t.Errorf("after %s: %d", c.name, status)
		}
	}
	before := asked
	r.exchange(t, map[string]string{"grant_type": "refresh_token", "refresh_token": "a.b"})
	if asked != before {
		t.Error("the provider is asked for a token that is none")
	}
}
