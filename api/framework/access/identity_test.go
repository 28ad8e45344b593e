package access_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/access"
)

const cis2 = "https://cis2.example/oidc"

// provider is an identity provider with a key, and an application for users.
type provider struct {
	signer
	issuer access.Issuer
	app    access.Client
}

func newProvider(t testing.TB, kind access.Provider) provider {
	s := newSigner(t)
	return provider{s, access.Issuer{Issuer: cis2, Provider: kind, Keys: s.client.Keys},
		access.Client{APIKey: "app-1", Scopes: []string{"vertebra:load", "urn:nhsd:apim:app:level3:x", "urn:nhsd:apim:user-nhs-id:aal2:two",
			"urn:nhsd:apim:user-nhs-id:aal3:three", "urn:nhsd:apim:user-nhs-login:P9:nine", "urn:nhsd:apim:user-nhs-login:P5:five"}}}
}

// identify makes every check of an id_token.
func (p provider) identify(text string) (access.Caller, error) {
	i, _, err := p.verify(text)
	if err != nil {
		return access.Caller{}, err
	}
	return i.Caller(p.issuer, p.app, p.verify)
}

func nurse() object {
	return object{"person_roleid": "555254240100", "person_orgid": "555254239999", "org_code": "A83008", "role_code": "S8000:G8000:R8001",
		"activity_codes": []string{"B0420", "B0570", "drop table"}}
}

func worker(more object) object {
	return with(object{"iss": cis2, "sub": "1", "aud": "app-1", "exp": at.Add(time.Hour).Unix(), "nhsid_useruid": "555254239107",
		"authentication_assurance_level": "3", "nhsid_nrbac_roles": []any{nurse()}}, more)
}

func patientClaims(more object) object {
	return with(object{"iss": cis2, "sub": "1", "aud": []string{"other", "app-1"}, "exp": at.Add(time.Hour).Unix(), "nhs_number": "9000000009",
		"identity_proofing_level": "P9", "vot": "P9.Cp.Cd"}, more)
}

const ofSubject = " in subject_token JWT"

// TestIdentityChecks covers each ID token error, and their order.
func TestIdentityChecks(t *testing.T) {
	workers, patients := newProvider(t, access.CIS2), newProvider(t, access.NHSLogin)
	for _, c := range []struct {
		name           string
		p              provider
		header, claims any
		want           string
	}{
		{"right", workers, header(nil), worker(nil), "<nil>"},
		{"without typ", workers, header(object{"typ": nil}), worker(nil), "<nil>"},
		{"alg", workers, header(object{"alg": "PS512", "kid": nil}), worker(object{"exp": 1}), "400 invalid_request: Invalid 'alg' header" + ofSubject + " - unsupported JWT algorithm - must be 'RS256' or 'RS512'"},
		{"expired", workers, header(object{"kid": nil}), worker(object{"exp": at.Unix()}), "400 invalid_request: Invalid 'exp' claim" + ofSubject + " - JWT has expired"},
		{"kid", workers, header(object{"kid": nil, "typ": "x"}), worker(nil), "400 invalid_request: Missing 'kid' header" + ofSubject},
		{"typ", workers, header(object{"typ": "at+jwt"}), worker(object{"exp": nil}), "400 invalid_request: Invalid 'typ' header" + ofSubject + " - must be 'JWT'"},
		{"no exp", workers, header(nil), worker(object{"exp": nil}), "400 invalid_request: Missing 'exp' claim" + ofSubject},
		{"exp text", workers, header(nil), worker(object{"exp": "x"}), "400 invalid_request: Invalid 'exp' claim" + ofSubject + " - must be an integer"},
		{"no iss", workers, header(nil), worker(object{"iss": nil}), "400 invalid_request: Missing or non-matching 'iss' claim" + ofSubject},
		{"another iss", workers, header(nil), worker(object{"iss": cis2 + "/"}), "401 invalid_request: Missing or non-matching 'iss' claim" + ofSubject},
		{"another kid", workers, header(object{"kid": "x"}), worker(nil), "401 invalid_request: Invalid 'kid' header" + ofSubject + " - no matching public key"},
		{"aud of another", workers, header(nil), worker(object{"aud": "app-2"}), "401 invalid_request: Missing or invalid 'aud' claim" + ofSubject},
		{"no aud", workers, header(nil), worker(object{"aud": nil}), "401 invalid_request: Missing or invalid 'aud' claim" + ofSubject},
		{"aud of numbers", workers, header(nil), worker(object{"aud": []any{1, nil}}), "401 invalid_request: Missing or invalid 'aud' claim" + ofSubject},
		{"no user", workers, header(nil), worker(object{"sub": nil, "nhsid_useruid": ""}), "400 invalid_request: Invalid 'nhsid_useruid' claim" + ofSubject + " - must be the id of a user"},
		{"assurance 1", workers, header(nil), worker(object{"authentication_assurance_level": "1"}), "400 invalid_request: Invalid 'authentication_assurance_level' claim" + ofSubject + " - must be 2 or 3"},
		{"no assurance", workers, header(nil), worker(object{"authentication_assurance_level": nil}), "400 invalid_request: Invalid 'authentication_assurance_level' claim" + ofSubject + " - must be 2 or 3"},
		{"no roles", workers, header(nil), worker(object{"nhsid_nrbac_roles": nil}), "400 invalid_request: Invalid 'nhsid_nrbac_roles' claim" + ofSubject + " - must have a role"},
		{"only a role that is none", workers, header(nil), worker(object{"nhsid_nrbac_roles": []any{with(nurse(), object{"role_code": "S8000:G8000:R8001:X"})}}), "400 invalid_request: Invalid 'nhsid_nrbac_roles' claim" + ofSubject + " - must have a role"},
		{"a patient's token of the workers' provider", workers, header(nil), patientClaims(object{"authentication_assurance_level": "3"}), "400 invalid_request: Invalid 'nhsid_nrbac_roles' claim" + ofSubject + " - must have a role"},
		{"patient", patients, header(nil), patientClaims(nil), "<nil>"},
		{"a worker's token of the patients' provider", patients, header(nil), worker(nil), "400 invalid_request: Invalid 'identity_proofing_level' claim" + ofSubject + " - must be 'P9'"},
		{"P5", patients, header(nil), patientClaims(object{"identity_proofing_level": "P5"}), "400 invalid_request: Invalid 'identity_proofing_level' claim" + ofSubject + " - must be 'P9'"},
		{"vot P5", patients, header(nil), patientClaims(object{"vot": "P5.Cp.Cd"}), "400 invalid_request: Invalid 'vot' claim" + ofSubject + " - must be a vector of trust of level P9"},
		{"no number", patients, header(nil), patientClaims(object{"nhs_number": "9000000000"}), "400 invalid_request: Invalid 'nhs_number' claim" + ofSubject + " - must be an NHS number"},
	} {
		if _, err := c.p.identify(c.p.sign(t, c.header, c.claims)); refusal(err) != c.want {
			t.Errorf("%s: %s", c.name, refusal(err))
		}
	}
}

// Forged ID tokens are rejected.
func TestHostileIdentities(t *testing.T) {
	p, other := newProvider(t, access.CIS2), newProvider(t, access.CIS2)
	parts := strings.Split(p.sign(t, header(nil), worker(nil)), ".")
	der, err := x509.MarshalPKIXPublicKey(&p.key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	// Use each available encoding of the public key as an HMAC secret.
	forged := func(alg string, secret []byte) string {
		text := encode(header(object{"alg": alg})) + "." + encode(worker(nil))
		mac := hmac.New(sha256.New, secret)
		if alg == "HS512" {
			mac = hmac.New(sha512.New, secret)
		}
		mac.Write([]byte(text))
		return text + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
	}
	key := json.RawMessage(other.client.Keys[0])
	for name, text := range map[string]string{
		"alg none": encode(header(object{"alg": "none"})) + "." + parts[1] + ".", "alg nOnE": encode(header(object{"alg": "nOnE"})) + "." + parts[1] + ".",
		"alg empty": encode(header(object{"alg": ""})) + "." + parts[1] + "." + parts[2], "no signature": parts[0] + "." + parts[1] + ".",
		"HS256 with the PEM":                 forged("HS256", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})),
		"HS512 with the PEM":                 forged("HS512", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})),
		"HS256 with the modulus":             forged("HS256", p.key.N.Bytes()),
		"HS256 with the JWK":                 forged("HS256", p.client.Keys[0]),
		"HS256 under RS256's name":           strings.Replace(forged("HS256", der), encode(header(object{"alg": "HS256"})), encode(header(object{"alg": "RS256"})), 1),
		"RS512's signature under RS256":      encode(header(object{"alg": "RS256"})) + "." + parts[1] + "." + parts[2],
		"embedded jwk":                       other.sign(t, header(object{"jwk": key}), worker(nil)),
		"embedded jwk with its own kid":      other.sign(t, header(object{"jwk": key, "kid": "mine"}), worker(nil)),
		"jku":                                other.sign(t, header(object{"jku": "https://evil.example/jwks.json"}), worker(nil)),
		"x5u":                                other.sign(t, header(object{"x5u": "https://evil.example/cert.pem"}), worker(nil)),
		"x5c":                                other.sign(t, header(object{"x5c": []string{base64.StdEncoding.EncodeToString(der)}}), worker(nil)),
		"crit":                               p.sign(t, header(object{"crit": []string{"exp"}}), worker(nil)),
		"kid of a path":                      p.sign(t, header(object{"kid": "../../../../etc/passwd"}), worker(nil)),
		"kid of a file without bytes":        forged("HS256", nil),
		"kid of a query":                     p.sign(t, header(object{"kid": "x' UNION SELECT 'key' -- "}), worker(nil)),
		"kid of a command":                   p.sign(t, header(object{"kid": "key-1; cat /etc/passwd |"}), worker(nil)),
		"kid of 10,000 letters":              p.sign(t, header(object{"kid": strings.Repeat("k", 10_000)}), worker(nil)),
		"kid with a NUL behind":              p.sign(t, header(object{"kid": "key-1\x00"}), worker(nil)),
		"kid with a blank":                   p.sign(t, header(object{"kid": "key-1 "}), worker(nil)),
		"kid in a list":                      p.sign(t, header(object{"kid": []string{"key-1"}}), worker(nil)),
		"alg twice":                          p.sign(t, `{"alg":"none","alg":"RS512","kid":"key-1"}`, worker(nil)),
		"kid twice":                          other.sign(t, `{"alg":"RS512","kid":"other","kid":"key-1"}`, worker(nil)),
		"alg escaped and twice":              p.sign(t, `{"al\u0067":"none","alg":"RS512","kid":"key-1"}`, worker(nil)),
		"iss twice":                          p.sign(t, header(nil), `{"iss":"https://evil.example","iss":"`+cis2+`","aud":"app-1","exp":4000000000}`),
		"nested: an id_token in an id_token": encode(header(object{"cty": "JWT", "enc": "A256GCM", "alg": "dir"})) + "." + encode(`"`+strings.Join(parts, ".")+`"`) + "." + parts[2],
		"five parts, as of encryption":       strings.Join(parts, ".") + ".x.y",
		"JSON serialisation":                 `{"payload":"` + parts[1] + `","protected":"` + parts[0] + `","signature":"` + parts[2] + `"}`,
		"an application's assertion":         p.sign(t, header(nil), claims(nil)),
		"other claims":                       parts[0] + "." + encode(worker(object{"nhsid_useruid": "2"})) + "." + parts[2],
		"letters behind the signature":       strings.Join(parts, ".") + "A", "signature of zeros": parts[0] + "." + parts[1] + "." + strings.Repeat("A", 342),
	} {
		caller, err := p.identify(text)
		var r *access.TokenError
		if !errors.As(err, &r) || caller.Mode != "" {
			t.Errorf("%s: %+v %v", name, caller, err)
		}
	}
	// A key declared for one algorithm must not verify another.
	p.issuer.Keys = []json.RawMessage{jwk("key-1", p.key.N, object{"alg": "RS256"})}
	if _, err := p.identify(p.sign(t, header(nil), worker(nil))); refusal(err) != "401 invalid_request: Invalid 'kid' header"+ofSubject+" - no matching public key" {
		t.Error("RS512 by a key for RS256:", refusal(err))
	}
}

// TestIdentityCaller checks the user and the scopes that an ID token yields.
func TestIdentityCaller(t *testing.T) {
	p := newProvider(t, access.CIS2)
	c, err := p.identify(p.sign(t, header(nil), worker(nil)))
	if err != nil || c.Mode != access.HealthcareWorker || c.Application != "app-1" || c.User != "555254239107" || c.Privileged ||
		!slices.Equal(c.Scopes, []string{"urn:nhsd:apim:user-nhs-id:aal2:two", "urn:nhsd:apim:user-nhs-id:aal3:three"}) || !slices.Equal(c.RoleIDs, []string{"555254240100"}) {
		t.Errorf("%+v %v", c, err)
	}
	for id, roleless := range map[string]bool{"": false, "555254240100": false, "1": true} {
		in := c.InRole(id)
		if in.Roleless != roleless || !roleless && (in.Roles[0] != "R8001" || in.Organisation != "A83008" || !in.HasActivity("B0420") || in.HasActivity("drop table")) ||
			roleless && (in.Roles != nil || in.HasActivity("B0420") || in.Organisation != "") {
			t.Errorf("in role %q: %+v", id, in)
		}
	}
	pharmacist := with(nurse(), object{"person_roleid": "2", "role_code": "S8000:G8000:R8003", "activity_codes": []string{"B0572"}, "org_code": "FA565"})
	c, err = p.identify(p.sign(t, header(nil), worker(object{"authentication_assurance_level": "2", "nhsid_nrbac_roles": []any{nurse(), pharmacist, nurse()}})))
	if err != nil || !slices.Equal(c.Scopes, []string{"urn:nhsd:apim:user-nhs-id:aal2:two"}) || len(c.UserRoles) != 2 {
		t.Errorf("%+v %v", c, err)
	}
	if in := c.InRole(""); !in.Roleless || in.Roles != nil {
		t.Errorf("which of two? %+v", in)
	}
	if in := c.InRole("2"); in.Roleless || in.Roles[0] != "R8003" || in.Organisation != "FA565" || in.HasActivity("B0420") || !in.HasActivity("B0572") {
		t.Errorf("%+v", in)
	}
	for _, named := range [][3]string{{"S8000:G8000:R8003", "FA565", "2"}, {"R8003", "", "2"}, {"R8001", "elsewhere", "555254240100"}, {"R8010", "FA565", ""}, {"", "FA565", ""}} {
		in := c.InRole("1").InRoleCode(named[0], named[1])
		if in.Roleless != (named[2] == "") || !in.Roleless && !slices.Equal(in.RoleIDs, []string{named[2]}) {
			t.Errorf("%s at %s: %+v", named[0], named[1], in)
		}
	}
	p.issuer.Provider = access.NHSLogin
	c, err = p.identify(p.sign(t, header(nil), patientClaims(nil)))
	if err != nil || c.Mode != access.Patient || c.Patient != "9000000009" || c.IdentityProofing != "P9.Cp.Cd" || !slices.Equal(c.Scopes, []string{"urn:nhsd:apim:user-nhs-login:P9:nine"}) {
		t.Errorf("%+v %v", c, err)
	}
	p.app.Scopes = p.app.Scopes[:4]
	if _, err := p.identify(p.sign(t, header(nil), patientClaims(nil))); !strings.HasPrefix(refusal(err), "401 unauthorized_client: ") {
		t.Error("an application that is not for patients:", refusal(err))
	}
	if g := p.app.Grant(at); !slices.Equal(g.Scopes, []string{"vertebra:load", "urn:nhsd:apim:app:level3:x"}) || !g.HasAPIScope("x") || g.HasAPIScope("two", "three") {
		t.Errorf("its own token: %+v", g)
	}
	p.issuer.Audiences = []string{"their-id"}
	if true {
		if _, err := p.identify(p.sign(t, header(nil), patientClaims(nil))); !strings.Contains(refusal(err), "'aud'") {
			t.Error("the API key where the issuer knows another id:", refusal(err))
		}
	}
}

// A scope applies to one access mode and one API.
func TestHasAPIScope(t *testing.T) {
	modes := []access.Mode{access.HealthcareWorker, access.Application, access.PrivilegedApplication, access.Patient, "", "other"}
	for scope, want := range map[string][]access.Mode{
		"urn:nhsd:apim:app:level3:pds": {access.Application, access.PrivilegedApplication}, "urn:nhsd:apim:user-nhs-id:aal2:pds": {access.HealthcareWorker},
		"urn:nhsd:apim:user-nhs-id:aal3:pds": {access.HealthcareWorker}, "urn:nhsd:apim:user-nhs-login:P9:pds": {access.Patient},
		"urn:nhsd:apim:user-nhs-login:P5:pds": nil, "urn:nhsd:apim:user-nhs-id:aal1:pds": nil, "urn:nhsd:apim:app:level3:pds2": nil, "urn:nhsd:apim:app:level3:": nil, "pds": nil, "": nil,
		"urn:nhsd:apim:app:level3:pds:x": nil,
	} {
		for _, mode := range modes {
			if got := (access.Caller{Mode: mode, Scopes: []string{scope}}).HasAPIScope("pds"); got != slices.Contains(want, mode) {
				t.Errorf("%s for %s: %v", scope, mode, got)
			}
		}
	}
}

func TestUserGrantsNeedTheirTokens(t *testing.T) {
	for form, want := range map[string]string{
		"urn:ietf:params:oauth:grant-type:token-exchange": "400 invalid_request: Missing or invalid subject_token_type - must be 'urn:ietf:params:oauth:token-type:id_token'",
		"refresh_token": "400 invalid_request: Missing refresh_token",
	} {
		if _, err := access.ParseTokenRequest(map[string][]string{"grant_type": {form}}); refusal(err) != want {
			t.Error(refusal(err))
		}
	}
	_, err := access.ParseTokenRequest(map[string][]string{"grant_type": {"urn:ietf:params:oauth:grant-type:token-exchange"}, "subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"}})
	if refusal(err) != "400 invalid_request: Missing subject_token" {
		t.Error(refusal(err))
	}
}

func TestIssuers(t *testing.T) {
	p := newProvider(t, access.CIS2)
	key := p.client.Keys
	for name, c := range map[string]struct {
		issuer access.Issuer
		ok     bool
	}{
		"keys": {p.issuer, true}, "discovery": {access.Issuer{Issuer: cis2, Provider: access.NHSLogin}, true},
		"a URL":        {access.Issuer{Issuer: "urn:x", Provider: access.CIS2, KeysURL: "https://x.example/jwks"}, true},
		"RS256":        {access.Issuer{Issuer: "x", Provider: access.CIS2, Keys: []json.RawMessage{jwk("k", p.key.N, object{"alg": "RS256"})}}, true},
		"this machine": {access.Issuer{Issuer: "http://127.0.0.1:1/x", Provider: access.CIS2}, true},
		"in the clear": {access.Issuer{Issuer: "http://cis2.example", Provider: access.CIS2}, false}, "a file": {access.Issuer{Issuer: "file:///etc", Provider: access.CIS2}, false},
		"nobody": {access.Issuer{Provider: access.CIS2, Keys: key}, false}, "of no kind": {access.Issuer{Issuer: "x", Keys: key}, false},
		"both":              {access.Issuer{Issuer: "x", Provider: access.CIS2, Keys: key, KeysURL: "https://x.example"}, false},
		"an empty audience": {access.Issuer{Issuer: "x", Provider: access.CIS2, Keys: key, Audiences: []string{""}}, false},
		"HS256":             {access.Issuer{Issuer: "x", Provider: access.CIS2, Keys: []json.RawMessage{jwk("k", p.key.N, object{"alg": "HS256"})}}, false},
	} {
		if err := c.issuer.Check(); (err == nil) != c.ok || err != nil && !errors.Is(err, access.ErrBadIssuer) {
			t.Errorf("%s: %v", name, err)
		}
	}
	set, _ := json.Marshal(object{"keys": []any{jwk("a", p.key.N, nil), object{"kty": "EC", "kid": "b"}, jwk("a", p.key.N, nil), jwk("c", p.key.N, object{"use": "enc"})}})
	keys, err := access.ParseKeySet(set)
	if err != nil || len(keys) != 1 || !access.HasKey(keys, "a") || access.HasKey(keys, "c") || access.HasKey(keys, "") {
		t.Error(len(keys), err)
	}
	for _, text := range []string{`{"keys":[]}`, `{"keys":[{"kty":"oct"}]}`, `{"keys":[` + strings.Repeat(`{},`, 200) + `{}]}`} {
		if keys, err := access.ParseKeySet([]byte(text)); err != nil || len(keys) > 0 {
			t.Error(text, err)
		}
	}
	for _, text := range []string{"", "{}", "[]", `{"keys":null}`, `{"keys":{}}`} {
		if _, err := access.ParseKeySet([]byte(text)); !errors.Is(err, access.ErrBadKeySet) {
			t.Error(text, err)
		}
	}
	for name, o := range map[string]access.Organisation{"no code": {}, "a path": {ODS: "../x"}, "a short ASID": {ODS: "A1", ASIDs: []string{"1"}}, "letters": {ODS: "A1", ASIDs: []string{"20000000011a"}}} {
		if err := o.Check(); !errors.Is(err, access.ErrBadOrganisation) {
			t.Error(name, err)
		}
	}
	if err := (access.Organisation{ODS: "A83008", ASIDs: []string{"200000000115"}}).Check(); err != nil {
		t.Error(err)
	}
}

// No ID token or key set authenticates a user without a valid signature, or grants more than the application's scopes.
func FuzzIdentity(f *testing.F) {
	workers, patients := newProvider(f, access.CIS2), newProvider(f, access.NHSLogin)
	for _, claims := range []object{worker(nil), patientClaims(nil)} {
		right := workers.sign(f, header(nil), claims)
		text, _ := base64.RawURLEncoding.DecodeString(strings.Split(right, ".")[1])
		f.Add(text, `{"keys":[`+string(workers.issuer.Keys[0])+`]}`)
	}
	f.Add([]byte(`{"iss":"a","exp":1e9,"nhsid_nrbac_roles":[{"activity_codes":[{}]},null]}`), `{"keys":[{"kty":"RSA","kid":"k","n":"","e":"AAAAAA"}]}`)
	f.Fuzz(func(t *testing.T, claims []byte, keys string) {
		_, _ = access.ParseKeySet([]byte(keys))
		text := encode(header(nil)) + "." + base64.RawURLEncoding.EncodeToString(claims) + ".AAAA"
		for _, p := range []provider{workers, patients} {
			i, err := access.ParseIdentity(text, at)
			if err != nil {
				continue
			}
			if i.Verify(p.issuer, true, p.app) == nil {
				t.Fatal("taken for signed")
			}
			caller, err := i.Caller(p.issuer, p.app, p.verify)
			if err != nil {
				continue
			}
			for _, scope := range caller.Scopes {
				if !slices.Contains(p.app.Scopes, scope) || strings.Contains(scope, ":app:") || scope == access.LoadScope {
					t.Errorf("a user has %s", scope)
				}
			}
			if caller.Mode == access.HealthcareWorker && (caller.User == "" || len(caller.UserRoles) == 0) || caller.Mode == access.Patient && len(caller.Patient) != 10 {
				t.Errorf("%+v", caller)
			}
		}
	})
}
