package e2e

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/cluster/base"
)

// provider is a fake identity provider. Its keys can be published or configured directly.
type provider struct {
	issuer string
	mu     sync.Mutex
	keys   map[string]*rsa.PrivateKey
	down   bool
	asked  int
}

func newProvider(t *testing.T, issuer string) *provider {
	t.Helper()
	p := &provider{issuer: issuer, keys: map[string]*rsa.PrivateKey{}}
	p.rotate(t, "k1")
	return p
}

// rotate replaces the provider's keys with a single key that has the given ID.
func (p *provider) rotate(t *testing.T, kid string) {
	t.Helper()
	key := rsaKey(t, p.issuer+" "+kid)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = map[string]*rsa.PrivateKey{kid: key}
}

func (p *provider) set() []json.RawMessage {
	p.mu.Lock()
	defer p.mu.Unlock()
	var keys []json.RawMessage
	for kid, key := range p.keys {
		keys = append(keys, fmt.Appendf(nil, `{"kty":"RSA","kid":%q,"e":"AQAB","n":%q}`, kid, base64.RawURLEncoding.EncodeToString(key.N.Bytes())))
	}
	return keys
}

// fetch simulates the provider's web server.
func (p *provider) fetch(_ context.Context, url string) ([]byte, error) {
	p.mu.Lock()
	p.asked++
	down := p.down
	p.mu.Unlock()
	switch {
	case down:
		return nil, errors.New("connection refused")
	case url == p.issuer+"/.well-known/openid-configuration":
		return json.Marshal(map[string]string{"issuer": p.issuer, "jwks_uri": p.issuer + "/jwks"})
	case url == p.issuer+"/jwks":
		return json.Marshal(map[string]any{"keys": p.set()})
	}
	return nil, errors.New("status 404")
}

// sign makes an id_token.
func (p *provider) sign(t *testing.T, kid string, claims map[string]any) string {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	return signWith(t, p.keys[kid], kid, claims)
}

func signWith(t *testing.T, key *rsa.PrivateKey, kid string, claims map[string]any) string {
	t.Helper()
	body, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	text := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"alg":"RS512","typ":"JWT","kid":%q}`, kid)) + "." + base64.RawURLEncoding.EncodeToString(body)
	sum := sha512.Sum512([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA512, sum[:])
	if err != nil {
		t.Fatal(err)
	}
	return text + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// worker returns the claims of a healthcare worker with the given role IDs.
func (r *strictRig) worker(issuer string, roles ...string) map[string]any {
	var held []map[string]any
	for _, id := range roles {
		held = append(held, map[string]any{"person_roleid": id, "org_code": "A83008", "role_code": "S8000:G8000:R8000", "activity_codes": []string{"B0825", "B0420", "B0570"}})
	}
	return map[string]any{"iss": issuer, "sub": "u", "aud": "app-1", "exp": r.cluster.Time.Add(time.Hour).Unix(), "nhsid_useruid": "555254239107",
		"authentication_assurance_level": "3", "nhsid_nrbac_roles": held}
}

func (r *strictRig) patient(issuer, number string) map[string]any {
	return map[string]any{"iss": issuer, "sub": "p", "aud": "app-1", "exp": r.cluster.Time.Add(time.Hour).Unix(), "nhs_number": number,
		"identity_proofing_level": "P9", "vot": "P9.Cp.Cd"}
}

// exchange sends a token exchange request with a new request ID. more adds or overrides form fields.
func (r *strictRig) exchange(t *testing.T, more map[string]string) (int, string) {
	t.Helper()
	return r.exchangeWithID(t, fmt.Sprint("request-", r.signed.Add(1)), more)
}

func (r *strictRig) exchangeWithID(t *testing.T, requestID string, more map[string]string) (int, string) {
	t.Helper()
	form := url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:token-exchange"}, "subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"},
		"client_assertion": {r.assertion(t, "app-1", fmt.Sprint("jti-", r.signed.Add(1)))}, "client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}}
	for name, value := range more {
		form.Set(name, value)
	}
	status, _, body := doURL(t, "POST", r.base+"/oauth2/token", form.Encode(),
		"Content-Type", "application/x-www-form-urlencoded", "X-Request-ID", requestID)
	return status, body
}

// user exchanges the claims for an access token.
func (r *strictRig) user(t *testing.T, p *provider, claims map[string]any) string {
	t.Helper()
	status, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", claims)})
	if status != 200 {
		t.Fatal(status, body)
	}
	return gjson.Get(body, "access_token").String()
}

// operate sends an operator request.
func (r *strictRig) operate(t *testing.T, method, path string, body any) (int, string) {
	t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	w := sendAdmin(r.edge, method, path, string(text))
	return w.Code, w.Body.String()
}

const userScopes = "urn:nhsd:apim:user-nhs-id:aal3:personal-demographics-service urn:nhsd:apim:user-nhs-login:P9:personal-demographics-service"

// newExchangeRig returns a strict rig in which app-1 accepts the users of a provider with configured keys.
func newExchangeRig(t *testing.T, kind access.Provider) (*strictRig, *provider) {
	t.Helper()
	r, p := newStrictRig(t), newProvider(t, "https://id.example")
	r.register(t, "app-1", strings.Fields(userScopes)...)
	if status, body := r.operate(t, "POST", "/admin/v1/issuers", access.Issuer{Issuer: p.issuer, Provider: kind, Keys: p.set()}); status != 200 {
		t.Fatal(status, body)
	}
	return r, p
}

func (r *strictRig) read(t *testing.T, token, number string, headers ...string) (int, string) {
	t.Helper()
	status, _, body := doURL(t, "GET", r.base+"/personal-demographics/FHIR/R4/Patient/"+number, "", append([]string{"Authorization", "Bearer " + token,
		"X-Request-ID", "00000000-0000-4000-8000-000000000001"}, headers...)...)
	return status, body
}

// An ID token is exchanged for a user's tokens, and each refresh token works once.
func TestExchange(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.CIS2)
	status, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", r.worker(p.issuer, "555254240100"))})
	for name, want := range map[string]string{"expires_in": "599", "token_type": "Bearer", "refresh_count": "0", "refresh_token_expires_in": "43200",
		"issued_token_type": "urn:ietf:params:oauth:token-type:access_token"} {
		if got := gjson.Get(body, name).String(); status != 200 || got != want {
			t.Errorf("%d %s: %s", status, name, got)
		}
	}
	token, first := gjson.Get(body, "access_token").String(), gjson.Get(body, "refresh_token").String()
	if status, body := r.read(t, token, "9990000018"); status != 404 {
		t.Error("a worker reads:", status, body)
	}
	status, _, info := doURL(t, "GET", r.base+"/oauth2/userinfo", "", "Authorization", "Bearer "+token)
	if status != 200 || gjson.Get(info, "nhsid_useruid").String() != "555254239107" || gjson.Get(info, "nhsid_nrbac_roles.0.role_code").String() != "S8000:G8000:R8000" {
		t.Error(status, info)
	}
	refresh := func(token string) (int, string) {
		return r.exchange(t, map[string]string{"grant_type": "refresh_token", "refresh_token": token})
	}
	status, body = refresh(first)
	second := gjson.Get(body, "refresh_token").String()
	if status != 200 || gjson.Get(body, "refresh_count").String() != "1" || second == first {
		t.Fatal(status, body)
	}
	if status, body := r.read(t, gjson.Get(body, "access_token").String(), "9990000018"); status != 404 {
		t.Error("with a token that was made new:", status, body)
	}
	// Reuse of the first token means that one of the two was stolen, so both are revoked.
	for _, token := range []string{first, second, "garbage", "a.b"} {
		if status, body := refresh(token); status != 401 || gjson.Get(body, "error").String() != "invalid_grant" {
			t.Error(status, body)
		}
	}
	if status, _, body := doURL(t, "GET", r.base+"/oauth2/userinfo", ""); status != 401 || !strings.Contains(body, `"system":"https://fhir.nhs.uk/CodeSystem/Spine-ErrorOrWarningCode","version":"1","code":"ACCESS_DENIED"`) {
		t.Error(status, body)
	}
	if status, body := r.operate(t, "DELETE", "/admin/v1/issuers?issuer="+url.QueryEscape(p.issuer), nil); status != 200 {
		t.Error(status, body)
	}
	if status, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", r.worker(p.issuer, "1"))}); status != 401 {
		t.Error("of one who is believed no more:", status, body)
	}
}

// A refresh that loses its leader at any step leaves the session unchanged.
func TestRefreshTriedAgain(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.CIS2)
	_, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", r.worker(p.issuer, "1"))})
	for step := 1; ; step++ {
		decisions := 0
		r.cluster.Before = func(_ context.Context, name string) error {
			if name == "Decide" {
				decisions++
			}
			if name == "Decide" && decisions == step {
				return base.ErrUnavailable
			}
			return nil
		}
		refresh := map[string]string{"grant_type": "refresh_token", "refresh_token": gjson.Get(body, "refresh_token").String()}
		status, resp := r.exchange(t, refresh)
		if status == 200 && step > 1 {
			return // every step has been tried
		}
		if status != 503 {
			t.Fatal(step, status, resp)
		}
		r.cluster.Before = nil
		if status, body = r.exchange(t, refresh); status != 200 {
			t.Fatalf("again after step %d: %d %s", step, status, body)
		}
	}
}

// A refresh fails once the session's identity provider is no longer trusted.
func TestExchangeRefreshNeedsIssuer(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.CIS2)
	_, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", r.worker(p.issuer, "1"))})
	r.operate(t, "DELETE", "/admin/v1/issuers?issuer="+url.QueryEscape(p.issuer), nil)
	if status, body := r.exchange(t, map[string]string{"grant_type": "refresh_token", "refresh_token": gjson.Get(body, "refresh_token").String()}); status != 401 {
		t.Error(status, body)
	}
}

// A user with one role need not name it. A user with several must name one of them.
func TestSessionRole(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.CIS2)
	one, two := r.user(t, p, r.worker(p.issuer, "11")), r.user(t, p, r.worker(p.issuer, "11", "22"))
	for _, c := range []struct {
		token, role string
		status      int
	}{{one, "", 404}, {one, "11", 404}, {one, "22", 400}, {one, "x", 400}, {two, "", 400}, {two, "11", 404}, {two, "22", 404}, {two, "33", 400}} {
		var headers []string
		if c.role != "" {
			headers = []string{"NHSD-Session-URID", c.role}
		}
		if status, body := r.read(t, c.token, "9990000018", headers...); status != c.status {
			t.Errorf("role %q: %d %s", c.role, status, body)
		}
	}
}

// Patients can read their own record.
func TestPatientToken(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.NHSLogin)
	token := r.user(t, p, r.patient(p.issuer, "9990000018"))
	for number, want := range map[string]int{"9990000018": 404, "9000000009": 403} {
		if status, body := r.read(t, token, number); status != want {
			t.Error(number, status, body)
		}
	}
}

// A provider's keys are discovered, cached, and dropped when it withdraws them. A failed fetch causes 403 only if no
// keys are cached.
func TestPublishedKeys(t *testing.T) {
	t.Parallel()
	p := newProvider(t, "https://id.example")
	r := newStrictRigFetching(t, p.fetch)
	r.register(t, "app-1", strings.Fields(userScopes)...)
	if status, body := r.operate(t, "POST", "/admin/v1/issuers", access.Issuer{Issuer: p.issuer, Provider: access.CIS2}); status != 200 {
		t.Fatal(status, body)
	}
	ask := func(kid, want string) {
		t.Helper()
		status, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, kid, r.worker(p.issuer, "1"))})
		if got := fmt.Sprint(status, gjson.Get(body, "error").String()); got != want {
			t.Error(got, body)
		}
	}
	p.down = true
	ask("k1", "403public_key error")
	p.down = false
	ask("k1", "403public_key error") // fetches from the third party are rate limited
	r.cluster.Time = r.cluster.Time.Add(time.Minute)
	ask("k1", "200")
	asked := p.asked
	ask("k1", "200")
	if p.asked != asked {
		t.Error("fetched for every token")
	}
	// After a rotation the new key is accepted immediately, and the old key is rejected.
	old := p.sign(t, "k1", r.worker(p.issuer, "1"))
	p.rotate(t, "k2")
	r.cluster.Time = r.cluster.Time.Add(time.Minute)
	ask("k2", "200")
	if status, body := r.exchange(t, map[string]string{"subject_token": old}); status != 401 {
		t.Error("signed with a key that left:", status, body)
	}
	// Cached keys survive an outage of an hour, but not one of two days.
	p.down = true
	r.cluster.Time = r.cluster.Time.Add(time.Hour)
	ask("k2", "200")
	r.cluster.Time = r.cluster.Time.Add(48 * time.Hour)
	ask("k2", "403public_key error")
}

// An application's published keys are fetched in the same way.
func TestPublishedKeysOfApplication(t *testing.T) {
	t.Parallel()
	p := newProvider(t, "https://app.example")
	r := newStrictRigFetching(t, p.fetch)
	if status, body := r.operate(t, "POST", "/admin/v1/applications", access.ClientChange{APIKey: "app-2", KeysURL: new(p.issuer + "/jwks")}); status != 200 {
		t.Fatal(status, body)
	}
	r.key, p.down = p.keys["k1"], true
	kid := r.kid
	r.kid = "k1"
	if status, _, body := r.ask(t, r.assertion(t, "app-2", "1")); status != 403 || gjson.Get(body, "error").String() != "public_key error" {
		t.Error(status, body)
	}
	p.down = false
	r.cluster.Time = r.cluster.Time.Add(time.Minute)
	if status, _, body := r.ask(t, r.assertion(t, "app-2", "2")); status != 200 {
		t.Error(status, body)
	}
	r.kid = kid
	if status, _, body := r.ask(t, r.assertion(t, "app-2", "3")); status != 401 {
		t.Error("a kid that it does not publish:", status, body)
	}
}

// A system belongs to only one organisation.
func TestOrganisations(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	put := func(ods string, asids ...string) int {
		status, _ := r.operate(t, "POST", "/admin/v1/organisations", access.Organisation{ODS: ods, ASIDs: asids})
		return status
	}
	for _, c := range []struct {
		ods    string
		asids  []string
		status int
	}{{"A83008", []string{"200000000115", "200000000116", "200000000115"}, 200}, {"B1", []string{"200000000116"}, 400}, {"A83008", []string{"200000000115"}, 200},
		{"B1", []string{"200000000116"}, 200}, {"B1", []string{"1"}, 400}, {"../x", nil, 400}} {
		if status := put(c.ods, c.asids...); status != c.status {
			t.Error(c, status)
		}
	}
	if status, body := r.operate(t, "GET", "/admin/v1/organisations?ods=B1", nil); status != 200 || gjson.Get(body, "asids.0").String() != "200000000116" {
		t.Error(status, body)
	}
	for _, want := range []int{200, 404} {
		if status, body := r.operate(t, "DELETE", "/admin/v1/organisations?ods=B1", nil); status != want {
			t.Error(status, body)
		}
	}
	if status := put("C1", "200000000116"); status != 200 {
		t.Error("nobody's system:", status)
	}
}
