package system

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/lab/testenv"
)

// strictProxy lets a client written for sandbox tokens use a strict node. It responds to a sandbox token request with a
// placeholder. When the client sends that placeholder, the proxy registers an application and substitutes a real token
// from /oauth2/token, using a signed id_token for a user persona. It converts gateway headers for pointers to client
// headers and registered permissions.
type strictProxy struct {
	target *url.URL
	admin  string
	key    *rsa.PrivateKey
	proxy  *httputil.ReverseProxy
	// people collects the identifying values in the traffic.
	people leakDetector

	mu sync.Mutex
	// ahead is the offset of the sandbox's clock.
	ahead  time.Duration
	tokens map[string]heldToken
	// registered describes each application's registration. seeded holds the pointer types that a case permits, and
	// granted holds those together with the permissions from headers.
	registered map[string]string
	seeded     map[string][]string
	granted    map[string]string
	signed     int
	// exchanged counts user tokens, and asserted counts application tokens.
	exchanged, asserted int
}

type heldToken struct {
	token   string
	expires time.Time
}

// The proxy's identity providers, and the prefix of its placeholder tokens.
const (
	strictWorkers  = "https://workers.example"
	strictPatients = "https://patients.example"
	strictWord     = "persona."
)

// startStrictProxy starts a proxy. Call serve to give it a target.
func startStrictProxy(t *testing.T) (*strictProxy, *httptest.Server) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p := &strictProxy{key: key, tokens: map[string]heldToken{}, registered: map[string]string{}, seeded: map[string][]string{}, granted: map[string]string{}}
	p.proxy = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(p.target)
			r.Out.Host = r.In.Host
			r.Out.Header.Set("Traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01") // each call is traced
		},
		ModifyResponse: p.watch,
	}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	return p, server
}

// serve registers the identity providers with a process and forwards to it from then on.
func (p *strictProxy) serve(t *testing.T, to *process) {
	t.Helper()
	var err error
	if p.target, err = url.Parse(to.base()); err != nil {
		t.Fatal(err)
	}
	p.admin = "http://" + to.admin + adminapi.ServicesPrefix
	for issuer, kind := range map[string]access.Provider{strictWorkers: access.CIS2, strictPatients: access.NHSLogin} {
		if err := p.operate("issuers", access.Issuer{Issuer: issuer, Provider: kind, Keys: []json.RawMessage{p.jwk()}}); err != nil {
			t.Fatal(err)
		}
	}
}

func (p *strictProxy) jwk() json.RawMessage {
	return fmt.Appendf(nil, `{"kty":"RSA","kid":"proxy","e":"AQAB","n":%q}`, base64.RawURLEncoding.EncodeToString(p.key.N.Bytes()))
}

// operate sends an admin request.
func (p *strictProxy) operate(path string, body any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return p.post(p.admin+path, "application/json", text, &struct{}{})
}

func (p *strictProxy) post(url, contentType string, body []byte, into any) error {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.HangTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", contentType)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %d %s", url, response.StatusCode, text)
	}
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	return err
}

// ServeHTTP implements http.Handler.
func (p *strictProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.people.learn(r.URL.String())
	p.people.learn(string(body))
	switch path := r.URL.Path; {
	case err != nil:
	case path == "/sandbox/v1/token":
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]string{"access_token": strictWord + base64.RawURLEncoding.EncodeToString(body)})
		return
	case path == "/sandbox/v1/seed":
		p.readSeed(body)
	case strings.HasPrefix(path, "/sandbox/"), strings.HasPrefix(path, "/oauth2/"), strings.HasPrefix(path, "/messageexchange"):
	case strings.HasPrefix(path, "/record-locator/"):
		err = p.asApplication(r)
	default:
		err = p.asPersona(r)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	p.proxy.ServeHTTP(w, r)
}

// readSeed records the permissions in a seed request, which replace all earlier ones.
func (p *strictProxy) readSeed(body []byte) {
	var request struct {
		Seed struct {
			Permissions []struct {
				Application  string   `json:"appId"`
				Organisation string   `json:"odsCode"`
				Types        []string `json:"pointerTypes"`
			} `json:"nrlPermissions"`
		} `json:"seed"`
	}
	_ = json.Unmarshal(body, &request) // the sandbox rejects an invalid seed
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.seeded)
	clear(p.granted)
	for _, one := range request.Seed.Permissions {
		p.seeded[one.Application+"/"+one.Organisation] = one.Types
	}
}

// watch records the identifying values in a response, and any change to the sandbox's clock.
func (p *strictProxy) watch(r *http.Response) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.people.learn(string(body))
	if r.Request.URL.Path != "/sandbox/v1/clock" {
		return nil
	}
	var resp struct{ Now time.Time }
	if json.Unmarshal(body, &resp) == nil && !resp.Now.IsZero() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.ahead = time.Until(resp.Now)
		clear(p.tokens)
	}
	return nil
}

// asPersona replaces a placeholder with a real token. Where the sandbox would assume a healthcare worker, it adds that
// worker's token.
func (p *strictProxy) asPersona(r *http.Request) error {
	authorization, sent := r.Header.Get("Authorization"), len(r.Header["Authorization"]) > 0
	word := strings.TrimPrefix(authorization, "Bearer ")
	demographics := strings.HasPrefix(r.URL.Path, "/personal-demographics/")
	persona := struct {
		Persona string   `json:"persona"`
		Roles   []string `json:"roles"`
		ODS     string   `json:"ods"`
		Scopes  []string `json:"scopes"`
	}{Persona: "healthcare-worker"}
	text, ours := strings.CutPrefix(word, strictWord)
	switch {
	case ours:
		body, err := base64.RawURLEncoding.DecodeString(text)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(body, &persona); err != nil {
			return err
		}
	case demographics && (!sent || word != authorization && isSandboxWord(word)):
	default:
		return nil // invalid in both modes
	}
	caller, ok := access.PersonaCaller(persona.Persona)
	if !ok {
		return fmt.Errorf("no persona %q", persona.Persona)
	}
	if persona.Roles != nil {
		caller.Roles = persona.Roles
	}
	if persona.ODS != "" {
		caller.Organisation = persona.ODS
	}
	if persona.Scopes != nil {
		caller.Scopes = persona.Scopes
	}
	if where := r.Header.Get("NHSD-End-User-Organisation-ODS"); where != "" && caller.Mode == access.HealthcareWorker {
		caller.Organisation = where // a user needs a role at the organisation
	}
	token, err := p.token(caller)
	r.Header.Set("Authorization", "Bearer "+token)
	return err
}

// isSandboxWord reports whether the sandbox would accept word as a token without checking it.
func isSandboxWord(word string) bool {
	first, second, two := strings.Cut(word, "_")
	return first != "" && (!two || second != "") && strings.Trim(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == "" &&
		!strings.Contains(second, "_") && strings.ContainsAny(word, "0123456789") && strings.Trim(word, "0123456789_") != ""
}

// asApplication converts the gateway headers of a pointer request to the application's own credentials.
func (p *strictProxy) asApplication(r *http.Request) error {
	var claims struct {
		ODS         string   `json:"nrl.ods-code"`
		Extension   string   `json:"nrl.ods-code-extension"`
		Application string   `json:"nrl.app-id"`
		Permissions []string `json:"nrl.permissions"`
	}
	if json.Unmarshal([]byte(r.Header.Get("NHSD-Connection-Metadata")), &claims) != nil || claims.ODS == "" || claims.Application == "" || r.Header.Get("NHSD-Client-RP-Details") == "" {
		return nil // leave the request unauthenticated
	}
	token, err := p.token(access.Caller{Mode: access.Application, Application: claims.Application})
	if err != nil {
		return err
	}
	for _, name := range []string{"NHSD-Connection-Metadata", "NHSD-Client-RP-Details", "NHSD-Correlation-Id"} {
		r.Header.Del(name)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("NHSD-End-User-Organisation-ODS", claims.ODS)
	organisation := claims.ODS
	if claims.Extension != "" {
		r.Header.Set("NHSD-End-User-Organisation", claims.Extension)
		organisation += "." + claims.Extension
	}
	return p.grant(claims.Application, organisation, claims.Permissions)
}

// grant registers the permissions that gateway headers would have conveyed.
func (p *strictProxy) grant(application, organisation string, flags []string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := application + "/" + organisation
	if len(flags) == 0 && p.granted[key] == "" || p.granted[key] == fmt.Sprint(flags) {
		return nil
	}
	p.granted[key] = fmt.Sprint(flags)
	return p.operate("permissions", map[string]any{"appId": application, "odsCode": organisation, "pointerTypes": p.seeded[key], "permissions": flags})
}

// token returns a cached token for a caller, or obtains one if that is about to expire.
func (p *strictProxy) token(c access.Caller) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := fmt.Sprint(c.Mode, c.Application, c.Patient, c.Proxy, c.Roles, c.Organisation, c.Scopes)
	now := time.Now().Add(p.ahead)
	if held, ok := p.tokens[name]; ok && held.expires.After(now.Add(time.Minute)) {
		return held.token, nil
	}
	token, err := p.obtain(c, now)
	p.tokens[name] = heldToken{token, now.Add(access.TokenLife)}
	return token, err
}

// obtain registers the application if necessary and requests a token.
func (p *strictProxy) obtain(c access.Caller, now time.Time) (string, error) {
	client := access.ClientChange{APIKey: c.Application, Organisation: new(c.Organisation), Privileged: new(c.Mode == access.PrivilegedApplication)}
	scopes := slices.Concat(c.Scopes, api.ServiceScopes())
	form := url.Values{"grant_type": {string(access.GrantCredentials)}}
	if c.Mode == access.HealthcareWorker || c.Mode == access.Patient {
		scopes = userScopesOf(c)
		client.APIKey += fmt.Sprint(len(c.Scopes), strings.Join(c.Scopes, "+"))
		form = url.Values{"grant_type": {string(access.GrantExchange)}, "subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"}}
	}
	client.Scopes = &scopes
	if id := fmt.Sprint(client.APIKey, c.Organisation, scopes); p.registered[client.APIKey] != id {
		if p.registered[client.APIKey] != "" {
			clear(p.tokens) // the change ends or narrows the application's tokens
		}
		client.AddKeys = []json.RawMessage{p.jwk()}
		if err := p.operate("applications", client); err != nil {
			return "", err
		}
		p.registered[client.APIKey] = id
	}
	p.signed++
	assertion, err := p.sign(map[string]any{"iss": client.APIKey, "sub": client.APIKey, "aud": p.target.String() + "/oauth2/token",
		"jti": fmt.Sprint(now.UnixNano(), p.signed), "exp": now.Add(4 * time.Minute).Unix()})
	if err != nil {
		return "", err
	}
	form.Set("client_assertion", assertion)
	form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
	if form.Has("subject_token_type") {
		p.exchanged++
		claims := claimsOf(c, client.APIKey, now)
		if c.IsProxy() {
			c.Patient = c.Proxy
			own, err := p.sign(claimsOf(c, client.APIKey, now))
			if err != nil {
				return "", err
			}
			claims["act"] = map[string]any{"sub": own}
		}
		subject, err := p.sign(claims)
		if err != nil {
			return "", err
		}
		form.Set("subject_token", subject)
	} else {
		p.asserted++
	}
	var resp struct {
		Token string `json:"access_token"`
	}
	err = p.postForm(form, &resp)
	return resp.Token, err
}

func (p *strictProxy) postForm(form url.Values, into any) error {
	return p.post(p.target.String()+"/oauth2/token", "application/x-www-form-urlencoded", []byte(form.Encode()), into)
}

// userScopesOf returns the scopes of every service that the sandbox's persona may use.
func userScopesOf(c access.Caller) []string {
	start := "urn:nhsd:apim:user-nhs-id:aal3:"
	if c.Mode == access.Patient {
		start = "urn:nhsd:apim:user-nhs-login:P9:"
	}
	scopes := []string{start + "prescription-status"}
	for _, scope := range api.ServiceScopes() {
		name := scope[strings.LastIndexByte(scope, ':')+1:]
		if side, ok := strings.CutPrefix(name, "fhir-"); !ok || slices.Contains(c.Scopes, "eps:"+side) ||
			slices.Contains(c.Scopes, start+name) {
			scopes = append(scopes, start+name)
		}
	}
	return scopes
}

// claimsOf returns the id_token claims for a caller.
func claimsOf(c access.Caller, audience string, now time.Time) map[string]any {
	if c.Mode == access.Patient {
		return map[string]any{"iss": strictPatients, "sub": c.Patient, "aud": audience, "exp": now.Add(time.Hour).Unix(), "nhs_number": c.Patient,
			"identity_proofing_level": "P9", "vot": c.IdentityProofing}
	}
	role := map[string]any{"person_roleid": c.RoleIDs[0], "org_code": c.Organisation, "role_code": "S8000:G8000:" + c.Roles[0],
		"activity_codes": []string{"B0825", "B0420", "B0058", "B0278", "B0570", "B0572", "B0401", "B0068"}}
	return map[string]any{"iss": strictWorkers, "sub": c.User, "aud": audience, "exp": now.Add(time.Hour).Unix(), "nhsid_useruid": c.User,
		"authentication_assurance_level": "3", "nhsid_nrbac_roles": []any{role}}
}

func (p *strictProxy) sign(claims map[string]any) (string, error) {
	body, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	text := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"RS512","typ":"JWT","kid":"proxy"}`)) + "." + base64.RawURLEncoding.EncodeToString(body)
	sum := sha512.Sum512([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, p.key, crypto.SHA512, sum[:])
	return text + "." + base64.RawURLEncoding.EncodeToString(signature), err
}
