package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
)

// A token lasts only as long as the keys and the identity providers that obtained it are registered.
func TestRemovedCredentialsEndTheirTokens(t *testing.T) {
	t.Parallel()
	const provider, proxyProvider = "https://id.example", "https://other.example"
	jwk := func(name, kid string) json.RawMessage {
		modulus := base64.RawURLEncoding.EncodeToString(rsaKey(t, name).N.Bytes())
		return fmt.Appendf(nil, `{"kty":"RSA","kid":%q,"e":"AQAB","n":%q}`, kid, modulus)
	}
	type request struct {
		method, path string
		body         any
	}
	changeKeys := func(remove []string, add ...json.RawMessage) request {
		return request{"POST", "applications", access.ClientChange{APIKey: "app-1", RemoveKeys: remove, AddKeys: add}}
	}
	putIssuer := func(name string, keys ...json.RawMessage) request {
		return request{"POST", "issuers", access.Issuer{Issuer: name, Provider: access.NHSLogin, Keys: keys}}
	}
	removeIssuer := func(name string) request { return request{"DELETE", "issuers?issuer=" + url.QueryEscape(name), nil} }
	changeKind := request{"PATCH", "issuers", map[string]any{"issuer": provider, "provider": access.CIS2}}
	changeAddress := request{"PATCH", "issuers", map[string]any{"issuer": provider, "keysUrl": provider + "/keys"}}
	all, users := []string{"own", "patient", "proxy"}, []string{"patient", "proxy"}
	for name, test := range map[string]struct {
		change request
		// tokens names the access tokens that end, and sessions those whose refresh fails too.
		tokens, sessions []string
	}{
		"the application's key":     {changeKeys([]string{"k"}), all, nil},
		"another key with its kid":  {changeKeys(nil, jwk(provider+" k1", "k")), all, nil},
		"the same key again":        {changeKeys(nil, jwk("application", "k")), nil, nil},
		"another of its keys":       {changeKeys([]string{"spare"}), nil, nil},
		"the provider":              {removeIssuer(provider), users, users},
		"the provider, for a while": {removeIssuer(provider), users, users},
		"the provider's key":        {putIssuer(provider, jwk("application", "k1")), users, users},
		"the provider's kind":       {changeKind, users, users},
		"its key, for a while":      {putIssuer(provider, jwk("application", "k1")), users, users},
		"its kind, for a while":     {changeKind, users, users},
		"an address, for a while":   {changeAddress, users, users},
		"a further key of its":      {putIssuer(provider, jwk(provider+" k1", "k1"), jwk("application", "k2")), nil, nil},
		"the provider of the proxy": {removeIssuer(proxyProvider), []string{"proxy"}, []string{"proxy"}},
	} {
		t.Run(name, func(t *testing.T) {
			r, p := newExchangeRig(t, access.NHSLogin)
			operate := func(q request) {
				if status, body := r.operate(t, q.method, "/admin/v1/"+q.path, q.body); status != 200 {
					t.Fatal(status, body)
				}
			}
			other := newProvider(t, proxyProvider)
			operate(putIssuer(proxyProvider, other.set()...))
			operate(changeKeys(nil, jwk("application", "spare"), jwk("application", "next")))

			composite := r.patient(provider, self)
			composite["act"] = map[string]any{"sub": other.sign(t, "k1", r.patient(proxyProvider, someone))}
			tokens, refreshes := map[string]string{"own": r.token(t, "app-1")}, map[string]string{}
			for user, claims := range map[string]map[string]any{"patient": r.patient(provider, self), "proxy": composite} {
				_, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", claims)})
				tokens[user], refreshes[user] = gjson.Get(body, "access_token").Str, gjson.Get(body, "refresh_token").Str
			}
			isValid := func(token string) bool {
				status, _, _ := doURL(t, "GET", r.base+"/oauth2/userinfo", "", "Authorization", "Bearer "+token)
				return status != 401
			}
			for holder, token := range tokens {
				if !isValid(token) { // this also fills the node's caches
					t.Fatalf("the token %q is not valid at first", holder)
				}
			}

			operate(test.change)
			r.cluster.Time = r.cluster.Time.Add(2 * time.Second)
			if strings.HasSuffix(name, "for a while") {
				operate(putIssuer(provider, p.set()...))
			}
			for holder, token := range tokens {
				if got := isValid(token); got == slices.Contains(test.tokens, holder) {
					t.Errorf("the token %q is valid: %v", holder, got)
				}
			}
			r.kid = "next"
			for user, refresh := range refreshes {
				status, body := r.exchange(t, map[string]string{"grant_type": "refresh_token", "refresh_token": refresh})
				continues := !slices.Contains(test.sessions, user)
				if (status == 200) != continues || (continues && !isValid(gjson.Get(body, "access_token").Str)) {
					t.Errorf("the refresh of %q: %d %s", user, status, body)
				}
			}
		})
	}
}
